#!/usr/bin/env node
// Starts the command line on a Node that is new enough: the one that the package brings along when this one is not.
// Plain JavaScript that an old Node can read too.
import { spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import module from 'node:module';
import { constants } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const nodeMajorMin = 26;
const self = fileURLToPath(import.meta.url);
const root = dirname(dirname(self));
// If Conclave is a dependency of another package, npm installs Node beside it.
const ownNodes = [join(root, 'node_modules', '.bin', 'node'), join(dirname(root), '.bin', 'node')];
const ownNode = ownNodes.find((path) => existsSync(path)) ?? ownNodes[0];
const cli = join(root, 'dist', 'cli.mjs');
// In a directory that only the owner of the program can write to, since compiled code is run as it is. Where nobody can
// write to it, each start compiles.
const compiled = join(dirname(dirname(ownNode)), '.cache', 'conclave');

const majorOf = (version) => Number(String(version).replace(/^v/, '').split('.')[0]);

const reinstall = `Run "npm ci" in ${root}`;
const otherNode = `install Node ${nodeMajorMin} on this machine`;

function refuse(problem, advice) {
  console.error(
    `conclave needs Node ${nodeMajorMin} or newer, and this is ${process.version}. The package's own Node, ${ownNode}, ` +
      `${problem}\nNothing was changed. ${advice}.`,
  );
  process.exit(1);
}

/** Reports why the package's Node did not start, from a result of `spawnSync`. */
function refuseFailedStart({ error, signal, status, stderr }) {
  const ending = signal ? `it was ended by ${signal}` : `it ended with code ${status}`;
  const cause = stderr?.trim() || error?.message || ending;
  const advice = /libatomic\.so\.1: cannot open/.test(cause)
    ? 'Install the system package "libatomic1" (Debian, Ubuntu, SUSE) or "libatomic" (Fedora, RHEL)'
    : `Correct that, or ${otherNode}`;
  refuse(`cannot start:\n${cause}`, advice);
}

/** Ends the process unless the package's Node starts and is new enough. */
function checkOwnNode() {
  if (!existsSync(ownNode)) refuse('is not installed.', `${reinstall}, or ${otherNode}`);
  const result = spawnSync(ownNode, ['--version'], { encoding: 'utf8' });
  if (result.status !== 0) refuseFailedStart(result);
  const version = result.stdout.trim();
  if (!(majorOf(version) >= nodeMajorMin)) refuse(`has the version "${version}".`, reinstall);
}

function startOnOwnNode() {
  checkOwnNode();
  const child = spawn(ownNode, [self, ...process.argv.slice(2)], { stdio: 'inherit' });
  // A terminal sends Ctrl-C to both processes; passing it on as well would make two of one.
  process.on('SIGINT', () => process.stdin.isTTY || child.kill('SIGINT'));
  for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
  child.on('error', (error) => refuseFailedStart({ error }));
  child.on('exit', (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
}

async function run() {
  // The nodes that `up` starts use the same directory.
  module.enableCompileCache?.(compiled);
  if (!existsSync(cli)) {
    console.error('conclave is not built yet: building it, once.');
    const { buildAll } = await import(pathToFileURL(join(root, 'scripts', 'build.js')).href);
    await buildAll();
  }
  await import(pathToFileURL(cli).href);
}

if (majorOf(process.version) >= nodeMajorMin) await run();
else startOnOwnNode();
