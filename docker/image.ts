import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import tar from 'tar-stream';
import { type BaseOptions, ensureBaseImage, hasImage, imageId } from './base-image.ts';
import { type Engine, engineMessage, engineStatus, readProgress } from './engine.ts';
import { FleetError, type OnProgress } from './fleet.ts';
import { noteOf, type Program, readProgram } from './program.ts';

const repository = 'conclave';
const tagPattern = /^conclave:[0-9a-f]{12}$/;
/**
 * Label with the cluster that an image was built for. Containers inherit the labels of their image, so it differs from
 * those that mark the containers of a cluster.
 */
const builtForLabel = 'conclave.built-for';

export interface ImageSource extends BaseOptions {
  /** Directory of the built program. */
  distDirectory: string;
  dockerfile: string;
  /** Name of the cluster that the image is for. */
  name?: string | undefined;
}

/**
 * Returns the tag of this program's image: a hash of the program, the Dockerfile and the base. The image need not exist
 * yet.
 */
export async function imageOf(engine: Engine, source: ImageSource): Promise<string> {
  return (await readSource(engine, source)).image;
}

async function readSource(engine: Engine, source: ImageSource): Promise<Omit<Build, 'base' | 'cluster'>> {
  const { distDirectory, dockerfile: path, base } = source;
  const program = await readProgram(distDirectory);
  const dockerfile = await readFile(path, 'utf8');
  const hash = createHash('sha256')
    .update(program.hash)
    .update(dockerfile)
    // The base is identified by its content if the engine has it: its name may refer to another image later.
    .update(base === undefined ? '' : ((await imageId(engine, base)) ?? base))
    .digest('hex')
    .slice(0, 12);
  return { image: `${repository}:${hash}`, program, dockerfile };
}

/**
 * Makes sure that the engine has the image of this program and returns its tag; an unchanged program is not built
 * again. Throws `FleetError` before any container is touched.
 */
export async function ensureImage(
  engine: Engine,
  source: ImageSource,
  onProgress: OnProgress,
  signal?: AbortSignal,
): Promise<string> {
  const read = await readSource(engine, source);
  const { image } = read;
  if (!(await hasImage(engine, image))) {
    const base = await ensureBaseImage(engine, source, onProgress, signal);
    onProgress({ phase: 'image', text: `building ${image} on ${base}` });
    try {
      await build(engine, { ...read, base, cluster: source.name }, signal);
    } catch (error) {
      signal?.throwIfAborted();
      throw new FleetError(
        `The image ${image} cannot be built: ${engineMessage(error)}. No node was started. ` +
          'Correct the cause, or use "--processes" to go without Docker.',
        69,
        { cause: error },
      );
    }
  }
  onProgress({ phase: 'image', text: image, done: true });
  return image;
}

/**
 * Removes the images that were built for a cluster, and those of `used` that are builds of this program, unless a
 * container needs them, running or not. Returns the removed tags. Base images stay.
 */
export async function removeImages(engine: Engine, cluster: string, used: readonly string[]): Promise<string[]> {
  const built = await engine.listImages({ filters: { label: [`${builtForLabel}=${cluster}`] } });
  const tags = new Set([...used, ...built.flatMap(({ RepoTags }) => RepoTags ?? [])]);
  const removed: string[] = [];
  for (const tag of tags) {
    if (!tagPattern.test(tag)) continue;
    const users = await engine.listContainers({ all: true, filters: { ancestor: [tag] } });
    if (users.length > 0) continue;
    try {
      // Without force, the engine refuses when a container was created meanwhile.
      await engine.getImage(tag).remove();
      removed.push(tag);
    } catch (error) {
      if (![404, 409].includes(engineStatus(error) ?? 0)) throw error;
    }
  }
  return removed;
}

interface Build {
  image: string;
  base: string;
  cluster: string | undefined;
  program: Program;
  dockerfile: string;
}

async function build(engine: Engine, plan: Build, signal?: AbortSignal): Promise<void> {
  const { image, base, cluster, program, dockerfile } = plan;
  const pack = tar.pack();
  pack.entry({ name: 'Dockerfile' }, dockerfile);
  pack.entry({ name: 'dist/build.json', mode: 0o644 }, noteOf(program));
  for (const file of program.files) {
    pack.entry({ name: `dist/${file}`, mode: 0o644 }, await readFile(join(program.directory, file)));
  }
  pack.finalize();
  const stream = await engine.buildImage(pack as unknown as NodeJS.ReadableStream, {
    t: image,
    buildargs: { BASE_IMAGE: base },
    ...(cluster !== undefined && { labels: { [builtForLabel]: cluster } }),
    forcerm: true,
    networkmode: 'none',
    ...(signal === undefined ? {} : { abortSignal: signal }),
  });
  await readProgress(stream);
}
