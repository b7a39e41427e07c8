// Runs tests that only compute in a process of low priority. They get the processor time that other tests leave while
// they wait for time-outs, sockets and containers, and hardly delay those tests.
import { fork } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { failedRun } from './reporter.js';
import { runTests } from './test-run.js';

const self = fileURLToPath(import.meta.url);
/** A tenth of the usual weight. With less, a test could reach its time limit while the processors are busy. */
const niceness = 10;

/** Runs the tests of these projects, and resolves with the counts. An end without counts is a failure. */
export function inBackground(projects) {
  const child = fork(self, projects, { detached: true, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  return new Promise((resolve, reject) => {
    let counts;
    child.on('message', (message) => (counts = message));
    child.on('error', reject);
    child.on('close', (code, signal) => {
      resolve(counts ?? failedRun(`${projects.join(', ')} in the background: ended with ${signal ?? code}`));
    });
  });
}

/**
 * Linux shares the processors among sessions and containers first, and a niceness counts only within its session
 * (sched(7), autogroup). So this process leads a session of its own, and lowers that as well.
 */
function lowerOwnPriority() {
  setPriority(Math.max(niceness, getPriority()));
  try {
    writeFileSync('/proc/self/autogroup', String(niceness));
  } catch {
    // This system does not schedule by session.
  }
}

if (process.argv[1] === self) {
  lowerOwnPriority();
  // A Ctrl-C does not reach this session, so its processes end with the parent.
  process.on('disconnect', () => process.kill(-process.pid, 'SIGKILL'));
  const counts = await runTests({ projects: process.argv.slice(2) });
  // Output to a pipe may still be queued. An open handle of a test must not keep the process alive.
  process.stdout.write('', () => process.send(counts, () => process.exit(0)));
}
