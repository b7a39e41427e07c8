import type { Command } from 'commander';
import { ConclaveError } from '../../../../sdk/client/errors.ts';
import type { Session } from '../../client/session.ts';
import { whole } from '../../options/values.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { onInterrupt } from '../../output/interrupt.ts';
import { noteAgentFile } from '../../packaging/bundle.ts';
import { Activity } from './activity.ts';
import { type DevCluster, openDevCluster, provideTools } from './dev-cluster.ts';
import { DevCode } from './dev-code.ts';
import { provideModels } from './dev-models.ts';
import { DevScreen } from './dev-screen.ts';
import { FolderWatch } from './folder-watch.ts';

const help = `
Uses the local cluster if one runs. Otherwise it starts one node, and removes
it at the end. Without OPENAI_API_KEY, and without a provider or a key in the
cluster, a mock answers the calls of models. Ctrl-C ends it.

Examples:
  conclave dev research
  conclave run research '"tidal power"'   # in another terminal`;

/** Registers `conclave dev`. */
export function registerDev(program: Command, session: Session): void {
  program
    .command('dev')
    .argument('<folder>', 'a folder with flows, or with the code of an agent')
    .description('run a folder, replace its code at each save, and print what it does')
    .option('--port <port>', 'admin port of the node that it starts (default: 8000, or a free one)', whole(1, 65_535))
    .addHelpText('after', help)
    .action((folder: string, { port }: { port?: number }) =>
      session.run(async ({ json }) => {
        if (json) throw new UsageError('"dev" prints no JSON. Nothing was changed. Leave --json out.');
        await untilEnded(session, (signal) => develop(session, folder, port, signal));
      }),
    );
}

/** A closed terminal or pipe and a `kill` end the work as Ctrl-C does, so that it can clean up. */
async function untilEnded({ console }: Session, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  using listening = onInterrupt(end);
  process.on('SIGTERM', end).on('SIGHUP', end);
  console.out.on('error', end);
  listening.defer(() => {
    process.off('SIGTERM', end).off('SIGHUP', end);
    console.out.off('error', end);
  });
  try {
    await work(ended.signal);
  } catch (error) {
    if (error === ended.signal.reason) return;
    throw error instanceof ConclaveError ? new CommandRefused(error.message) : error;
  }
}

async function develop(session: Session, folder: string, port: number | undefined, signal: AbortSignal) {
  const screen = new DevScreen(session.console.out);
  const code = await DevCode.open(folder);
  noteAgentFile(folder, session.console);
  let cluster: DevCluster | undefined;
  let removeModels: (() => Promise<void>) | undefined;
  let removeTools: (() => Promise<void>) | undefined;
  try {
    cluster = await openDevCluster(session.globals, { port, needsPython: code.isPython }, screen);
    signal.throwIfAborted();
    removeModels = await provideModels(cluster, code.type, screen, process.env);
    // A cluster with models of its own may be in real use, and gets no mock.
    if (removeModels !== undefined)
      removeTools = await provideTools(cluster.nodes, { type: code.type, variables: await code.variables() }, screen);
    await replaceAtEachSave(code, cluster, screen, signal);
  } finally {
    await removeTools?.();
    await removeModels?.();
    await cluster?.close();
    await code.close();
  }
}

async function replaceAtEachSave(code: DevCode, cluster: DevCluster, screen: DevScreen, signal: AbortSignal) {
  const over = new AbortController();
  const activity = new Activity(cluster.nodes, code.type, screen);
  const printing = activity.follow(AbortSignal.any([signal, over.signal]), code.hasFlows);
  const watch = new FolderWatch(code.folder, (text) => screen.problem(text));
  let problem = '';
  try {
    for (let savedMs = performance.now(), isFirst = true; ; savedMs = await watch.saved(signal)) {
      // A save during the build counts for the next one.
      watch.renew(code.inputs);
      try {
        const deployed = await code.replace(cluster, signal);
        if (deployed === undefined && problem !== '') screen.note('The code is the one that runs.');
        problem = '';
        if (deployed === undefined) continue;
        activity.agents = deployed.agents;
        const ms = Math.round(performance.now() - savedMs);
        screen.note(`Version ${deployed.version} of ${code.type} runs (${ms} ms).`);
        if (isFirst) screen.note(`Waiting for saves. In another terminal: ${code.hint(deployed)}`);
        isFirst = false;
      } catch (error) {
        signal.throwIfAborted();
        if (![UsageError, CommandRefused, ConclaveError].some((kind) => error instanceof kind)) throw error;
        // The output may go to a file in the folder, so an error that was printed must not cause the next one.
        const { message } = error as Error;
        if (message !== problem) screen.problem(`${message}${isFirst ? '' : '\nThe earlier version goes on.'}`);
        problem = message;
      } finally {
        watch.renew(code.inputs);
      }
    }
  } finally {
    watch.close();
    over.abort();
    await printing;
  }
}
