import { pino } from 'pino';
import { readAgentVariables } from './config/agent-variables.ts';
import { type Environment, readEnvironment } from './config/environment.ts';
import { processSettings } from './config/settings.ts';
import { holdAfterFailure } from './host/failure-hold.ts';
import { configureFeatures } from './host/features.ts';
import { Lifecycle } from './host/lifecycle.ts';
import { LogLines, WaitLog } from './host/log-lines.ts';
import {
  announceUnstarted,
  checkInterpreters,
  type HostSetup,
  openResources,
  redeemInvitation,
} from './host/resources.ts';
import { checkPublicKeys } from './http/public-keys.ts';
import { LiveNode } from './live-node.ts';
import type { Loader } from './start/loader.ts';

/** A parameter of the function that the build puts around this program. */
declare const loader: Loader;

const lines = new LogLines(process.stdout.fd, processSettings.logFile.read(process.env));
const log = pino({ base: null }, lines);
const lifecycle = new Lifecycle(log);
const waitLog = new WaitLog((text) => log.warn(text));

function warnOfEvenVoters({ voters }: Environment): void {
  if (voters % 2 !== 0) return;
  log.warn(
    { voters },
    `CONCLAVE_VOTERS is even: ${voters} voters bear no more losses than ${voters - 1}. Use an odd one.`,
  );
}

async function run(): Promise<void> {
  await holdAfterFailure(process.env, log);
  const environment = readEnvironment(process.env);
  log.level = environment.logLevel;
  // Set before any slow step, because the first process of a container has no default handlers for signals.
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, lifecycle.onSignal);
  lifecycle.announce = (code, reason) => announceUnstarted(environment, code, reason);
  warnOfEvenVoters(environment);
  const setup: HostSetup = {
    environment,
    processVariables: process.env,
    agentVariables: await readAgentVariables(environment.agentVariablesFile),
    bundleUrl: (path) => new URL(path, import.meta.url),
  };
  const startFeatures = await configureFeatures(setup);
  await checkInterpreters(environment.interpreters);
  environment.join.push(...(await redeemInvitation(environment, log)));
  const resources = await openResources({
    ...setup,
    log,
    importModule: loader.importModule,
    checkPublicKeys,
    onJoinAttempt: (address, text) => waitLog.onJoinAttempt(address, text),
  });
  const node = new LiveNode({ log, lifecycle, waitLog, loader }, setup, resources);
  await node.assemble(startFeatures);
  lifecycle.node = node;
  await node.start();
}

process.on('exit', () => lines.flushSync());
process.on('uncaughtException', lifecycle.onUncaught).on('unhandledRejection', lifecycle.onUncaught);
run().catch(lifecycle.fail);
