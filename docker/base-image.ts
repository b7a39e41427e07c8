import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import tar from 'tar-stream';
import { type Engine, engineMessage, readProgress } from './engine.ts';
import { FleetError, type OnProgress } from './fleet.ts';
import { pullImage } from './pull.ts';

/** Base image that is used when a registry can be reached; the default of BASE_IMAGE in the Dockerfile. */
export const publicBase = 'node:26-bookworm-slim';

const ownRepository = 'conclave-base';
/** Architecture names of Node → names of Docker engines, where they differ. */
const architectures: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' };

/** Programs that start `process` agents. A base image without them cannot run such agents. */
const starters = ['/bin/sh', '/usr/bin/setpriv'];

/** Libraries for name resolution. Some C libraries load them by name at run time, so ldd does not list them. */
const nameResolution = ['libnss_files.so.2', 'libnss_dns.so.2', 'libresolv.so.2'];

/** The oldest major version of Node that the program is tested with. */
export const nodeMajorMin = 26;

/**
 * Returns the major version of a container's Node; undefined if neither its variables nor its base tell it. The official
 * images, and those built on them, have NODE_VERSION. A base that was made of this machine's Node has it in its tag.
 */
export function nodeMajorOf(base: string | undefined, nodeVersion: string | undefined): number | undefined {
  const version = nodeVersion ?? base?.split(`${ownRepository}:`)[1] ?? '';
  const major = /^v?(\d+)\./.exec(version)?.[1];
  return major === undefined ? undefined : Number(major);
}

/** Whether images that the engine lacks may be pulled; `never` contacts no registry. */
export type PullPolicy = 'missing' | 'never';

export interface BaseOptions {
  /** Image with Node at /usr/local/bin/node to use instead of one that is found or built. */
  base?: string | undefined;
  pull?: PullPolicy | undefined;
}

/**
 * Returns an image that has Node: the requested one, else the public one if the engine has it or can pull it, else one
 * built from the Node binary that runs this program. Throws `FleetError`.
 */
export async function ensureBaseImage(
  engine: Engine,
  { base, pull = 'missing' }: BaseOptions,
  onProgress: OnProgress,
  signal?: AbortSignal,
): Promise<string> {
  const neverPulls = '"--pull never" keeps it from being pulled';
  if (base !== undefined) {
    if (await hasImage(engine, base)) return base;
    const problem = pull === 'never' ? neverPulls : await pullImage(engine, base, onProgress, signal);
    if (problem === undefined) return base;
    throw new FleetError(
      `The engine does not have the image ${base}, and cannot get it: ${problem}. No node was started. Bring it in with ` +
        '"docker build" or "docker load", or log in to its registry with "docker login".',
      69,
    );
  }
  if (await hasImage(engine, publicBase)) return publicBase;
  const own = await describeOwnBase(engine);
  if (typeof own !== 'string' && (await hasImage(engine, own.image))) return own.image;
  const pullProblem = pull === 'never' ? neverPulls : await pullImage(engine, publicBase, onProgress, signal);
  if (pullProblem === undefined) return publicBase;
  if (typeof own === 'string') throw noBase(pullProblem, own);
  onProgress({ phase: 'image', text: `making a base image of this machine's Node: ${publicBase}: ${pullProblem}` });
  try {
    await importOwnBase(engine, own);
  } catch (error) {
    throw noBase(pullProblem, engineMessage(error));
  }
  return own.image;
}

/** Returns the image that is built from this machine's Node, whatever a registry has. Throws `FleetError`. */
export async function ensureOwnBase(engine: Engine): Promise<string> {
  const own = await describeOwnBase(engine);
  if (typeof own === 'string') throw noBase('it was not asked for', own);
  if (!(await hasImage(engine, own.image))) await importOwnBase(engine, own);
  return own.image;
}

function noBase(pullProblem: string, ownProblem: string): FleetError {
  return new FleetError(
    `No base image: the engine lacks ${publicBase} (${pullProblem}) and none can be made of this machine's Node ` +
      `(${ownProblem}). No node was started. Bring the image in with "docker load", or use "--processes".`,
    69,
  );
}

export async function hasImage(engine: Engine, image: string): Promise<boolean> {
  return (await imageId(engine, image)) !== undefined;
}

/** Returns the engine's id of the image, a hash; undefined when the engine does not have the image. */
export async function imageId(engine: Engine, image: string): Promise<string | undefined> {
  try {
    return (await engine.getImage(image).inspect()).Id;
  } catch {
    return undefined;
  }
}

interface OwnBase {
  image: string;
  node: string;
  /** Other programs: path in the image → file on this machine. */
  programs: ReadonlyMap<string, string>;
  /** Paths at which the libraries are looked up at run time. */
  libraries: string[];
}

async function librariesOf(program: string): Promise<string[]> {
  const { stdout } = await promisify(execFile)('ldd', [program], { timeout: 10_000 });
  return [...stdout.matchAll(/(?:=>\s+)?(\/\S+) \(0x/g)].map((match) => match[1] as string);
}

/** Describes the base image that can be built from this machine's Node, or says why none can be built. */
async function describeOwnBase(engine: Engine): Promise<OwnBase | string> {
  if (process.platform !== 'linux') return `it is for ${process.platform}, containers need Linux`;
  const { arch } = engine.spoken;
  const own = architectures[process.arch] ?? process.arch;
  if (arch !== '' && arch !== own) return `it is for ${own}, the engine's containers are for ${arch}`;
  try {
    const node = await realpath(process.execPath);
    const programs = new Map<string, string>();
    for (const path of starters) {
      const file = await realpath(path).catch(() => undefined);
      if (file !== undefined) programs.set(path, file);
    }
    const listed = await librariesOf(node);
    // A statically linked program has no libraries, and ldd fails for it.
    for (const file of programs.values()) listed.push(...(await librariesOf(file).catch(() => [])));
    const libc = listed.find((library) => library.includes('libc.so'));
    const libraries = new Set(listed);
    for (const name of nameResolution) {
      const path = join(dirname(libc ?? '/lib/x'), name);
      if (await stat(path).catch(() => undefined)) libraries.add(path);
    }
    // The hash leaves out the path of Node on this machine, which does not change the image.
    const hash = createHash('sha256').update(`${process.version}\0${(await stat(node)).size}\0`);
    for (const file of [...programs.values(), ...libraries]) hash.update(`${file}\0${(await stat(file)).size}\0`);
    const image = `${ownRepository}:${process.version}-${process.arch}-${hash.digest('hex').slice(0, 8)}`;
    return { image, node, programs, libraries: [...libraries] };
  } catch (error) {
    return (error as Error).message;
  }
}

async function importOwnBase(engine: Engine, base: OwnBase): Promise<void> {
  const [repo, tag] = base.image.split(':');
  const pack = tar.pack();
  const filled = fillRootFs(pack, base).catch((error: Error) => pack.destroy(error));
  const stream = await engine.importImage(pack as unknown as NodeJS.ReadableStream, {
    repo,
    tag,
    message: `Node ${process.version} and its libraries`,
  });
  await readProgress(stream);
  await filled;
}

async function fillRootFs(pack: tar.Pack, { node, programs, libraries }: OwnBase): Promise<void> {
  const made = new Set<string>();
  const addDirectory = (path: string, mode = 0o755): void => {
    if (path === '/' || path === '.' || made.has(path)) return;
    addDirectory(dirname(path));
    made.add(path);
    pack.entry({ name: path.slice(1), type: 'directory', mode });
  };
  const addText = (path: string, text: string): void => {
    addDirectory(dirname(path));
    pack.entry({ name: path.slice(1), mode: 0o644 }, text);
  };
  const addFile = async (path: string, source: string): Promise<void> => {
    addDirectory(dirname(path));
    const { size } = await stat(source);
    await new Promise<void>((resolve, reject) => {
      const entry = pack.entry({ name: path.slice(1), mode: 0o755, size }, (error) =>
        error ? reject(error) : resolve(),
      );
      createReadStream(source).on('error', reject).pipe(entry);
    });
  };
  addDirectory('/tmp', 0o1777);
  addText('/etc/passwd', 'root:x:0:0:root:/root:/sbin/nologin\nnode:x:1000:1000:node:/tmp:/sbin/nologin\n');
  addText('/etc/group', 'root:x:0:\nnode:x:1000:\n');
  addText('/etc/nsswitch.conf', 'passwd: files\ngroup: files\nhosts: files dns\n');
  await addFile('/usr/local/bin/node', node);
  for (const [path, file] of programs) await addFile(path, file);
  for (const library of libraries) await addFile(library, library);
  pack.finalize();
}
