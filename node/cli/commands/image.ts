import { join } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import type { BaseOptions } from '../../../docker/base-image.ts';
import { connectEngine, EngineUnreachable, engineMessage } from '../../../docker/engine.ts';
import { FleetError } from '../../../docker/fleet.ts';
import { ensureImage } from '../../../docker/image.ts';
import type { Session } from '../client/session.ts';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import { pullOption } from '../options/fleet-options.ts';
import { print } from '../output/output.ts';
import { plainProgress } from '../output/progress-view.ts';

const help = `
"up" and "join" build their image by themselves. This command is for compose
and Kubernetes.

Examples:
  conclave image conclave:local
  conclave image images.example/conclave:1 --base my-node-python:1`;

interface ImageName {
  repo: string;
  tag: string;
}

function imageNameOf(text: string): ImageName {
  const [, repo, tag] = /^(\S+):(\w[\w.-]*)$/.exec(text) ?? [];
  if (repo !== undefined && tag !== undefined) return { repo, tag };
  throw new InvalidArgumentError('Give a name with a tag, such as conclave:local.');
}

/** Registers `conclave image`, which builds the image of a node under a name. */
export function registerImage(program: Command, session: Session): void {
  program
    .command('image')
    .argument('<name:tag>', 'name of the image', imageNameOf)
    .description('build the image of a node on the Docker engine')
    .option('--base <image>', 'base image, with Node and the programs that agents need')
    .addOption(pullOption())
    .addHelpText('after', help)
    .action((name: ImageName, options: BaseOptions) =>
      session.run(async ({ json }) => {
        await buildImage(name, options, session);
        const image = `${name.repo}:${name.tag}`;
        print(session.console, json, { ok: true, image }, () => `The Docker engine has the image ${image}.`);
      }),
    );
}

async function buildImage(name: ImageName, options: BaseOptions, { console }: Session): Promise<void> {
  const engine = await connectEngine().catch((error: unknown) => {
    if (!(error instanceof EngineUnreachable)) throw error;
    throw new EngineUnreachable(error.reason, { advice: 'Start Docker, or point DOCKER_HOST to an engine.' });
  });
  const root = packageDirectory();
  const source = { ...options, distDirectory: join(root, 'dist'), dockerfile: join(root, 'docker', 'Dockerfile') };
  const view = plainProgress(console.err);
  const built = await ensureImage(engine, source, (progress) => view.report(progress));
  await engine
    .getImage(built)
    .tag(name)
    .catch((error: unknown) => {
      throw new FleetError(
        `The image is built as ${built}, but cannot have that name: ${engineMessage(error)}. Give another one.`,
      );
    });
}
