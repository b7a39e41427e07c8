import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ExecutorProcesses } from '../../../../node/features/flows/host/executor-processes.ts';
import { directoryId } from '../../../../node/host/runner/directory-id.ts';
import { createConfinement } from '../../../host/agents-kit.ts';

/** A killed process may remain as a zombie, since its parent has ended. */
function runs(pid: number): boolean {
  try {
    return !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

/** Leaves a program in a session without a leader, and returns the pids of both. */
async function orphanWith(filesMax: string): Promise<{ leader: number; pid: number }> {
  const script = `ulimit -n ${filesMax}; sleep 1000 >/dev/null 2>&1 & echo $!`;
  const leader = spawn('sh', ['-c', script], { detached: true });
  const [[printed]] = await Promise.all([once(leader.stdout, 'data'), once(leader, 'exit')]);
  const pid = Number(printed);
  onTestFinished(() => void (runs(pid) && process.kill(pid, 'SIGKILL')));
  return { leader: Number(leader.pid), pid };
}

test.runIf(process.platform === 'linux')(
  "the next start ends the programs that a dead executor left, and none with the system's usual limits",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'conclave-executor-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
    const interpreters = new Map([['python3', '/bin/sh']]);
    const file = join(directory, 'limit.sh');
    const executorPrograms = { node: '', python3: file };
    const init = {
      directory,
      executorPrograms,
      interpreters,
      confinement: createConfinement(),
      variables: undefined,
      warn() {},
    };
    writeFileSync(file, 'ulimit -Hn');
    const limit = Promise.withResolvers<string>();
    const ended = Promise.withResolvers<string>();
    const events = { line: limit.resolve, printed() {}, broken: ended.resolve };
    const executor = new ExecutorProcesses(init).start({ type: 'limit', runtime: 'python3', file }, events);
    await ended.promise;
    executor.end();

    const left = await orphanWith(await limit.promise);
    const others = await Promise.all(['256', '1024', '4096'].map(orphanWith));
    const running = join(directory, 'running');
    for (const { leader } of [left, ...others]) {
      writeFileSync(join(running, String(leader)), `this 1 ${directoryId(running)}`);
    }
    new ExecutorProcesses(init);
    await expect.poll(() => runs(left.pid)).toBe(false);
    expect(others.map(({ pid }) => runs(pid))).toEqual([true, true, true]);
  },
);
