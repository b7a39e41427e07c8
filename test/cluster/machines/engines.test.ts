import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { isAnswered } from '../../../docker/host-port.ts';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { trustHome } from '../../../node/cli/local-cluster/home-certificate.ts';
import { freePorts } from '../../ports.ts';
import { canHaveLab, type Machine, openLab, outcomeOf, outputOf, pollOptions, root, run, terminate } from './lab.ts';
import { startLoad } from './steady-load.ts';

/** Starts an sshd on loopback with keys of its own. Returns its port, and a directory with an `ssh` that has the keys. */
async function startSshd(directory: string): Promise<{ port: number; bin: string }> {
  const at = (file: string): string => join(directory, file);
  const port = await freePorts();
  for (const key of ['host', 'user']) await run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', at(key));
  const server = [`ListenAddress 127.0.0.1:${port}`, `HostKey ${at('host')}`, `AuthorizedKeysFile ${at('user.pub')}`];
  await writeFile(
    at('sshd'),
    [...server, 'StrictModes no', 'PasswordAuthentication no', 'PidFile none', ''].join('\n'),
  );
  await writeFile(at('known'), `[127.0.0.1]:${port} ${await readFile(at('host.pub'), 'utf8')}`);
  const ssh = (await run('sh', '-c', 'command -v ssh')).trim();
  await mkdir(at('bin'));
  const options = `-F none -i ${at('user')} -o IdentitiesOnly=yes -o BatchMode=yes -o UserKnownHostsFile=${at('known')}`;
  await writeFile(at('bin/ssh'), `#!/bin/sh\nexec ${ssh} ${options} "$@"\n`, { mode: 0o755 });
  await mkdir('/run/sshd', { recursive: true });
  const sshd = spawn((await run('sh', '-c', 'command -v sshd')).trim(), ['-D', '-f', at('sshd')], { stdio: 'ignore' });
  onTestFinished(() => terminate(sshd));
  await expect.poll(() => isAnswered(port, '127.0.0.1'), pollOptions).toBe(true);
  return { port, bin: at('bin') };
}

async function containersOn(machine: Machine): Promise<string[]> {
  const listed = await (await machine.engine()).listContainers({ all: true });
  return listed.map(({ Labels }) => Labels['conclave.node'] ?? '').sort();
}

test.skipIf(!canHaveLab('sshd', 'ssh'))(
  'one cluster runs on engines that are reached by ssh and by tcp, also while one is down (needs root, dockerd and sshd; not in CI)',
  async () => {
    const { machines, directory } = await openLab(3);
    const [first, second, third] = machines as [Machine, Machine, Machine];
    const [{ port, bin }] = await Promise.all([startSshd(directory), ...machines.map((one) => one.boot())]);
    const home = join(directory, 'home');
    const env = {
      PATH: `${bin}:${process.env.PATH}`,
      CONCLAVE_HOME: home,
      DOCKER_HOST: `unix://${directory}/none.sock`,
    };
    const attempt = (words: string, more = {}) =>
      outcomeOf(
        spawn(process.execPath, ['dist/cli.mjs', ...words.split(' '), '--timeout', '240'], {
          env: { ...env, ...more },
          cwd: root,
        }),
      );
    const conclave = (words: string, more = {}): Promise<string> => outputOf(attempt(words, more));
    const status = async (): Promise<StatusJson> => JSON.parse(await conclave('status --json'));
    const bySsh = `ssh://root@127.0.0.1:${port}${first.socket}`;
    const byTcp = ({ address }: Machine): string => `tcp://${address}:2375`;

    const tunnelled = await attempt(`up 4 --pull never --host ${bySsh} --host ${byTcp(second)}`);
    expect(tunnelled).toMatchObject({ code: 1, err: expect.stringContaining(`--host ${bySsh},address=`) });
    await conclave(`up 4 --pull never --host ${bySsh},address=${first.address} --host ${byTcp(second)}`);
    await conclave(`up 5 --pull never --host ${byTcp(third)}`);
    expect(await Promise.all(machines.map(containersOn))).toEqual([
      ['node-1', 'node-3'],
      ['node-2', 'node-4'],
      ['node-5'],
    ]);
    await conclave('deploy examples/trading --count 5');
    const { nodes } = await status();
    const machineOf = (node: string) => nodes.find(({ id }) => id === node)?.machine;
    const spread = async () => (await status()).agents.map(({ holders }) => holders.map(machineOf).sort());
    await expect.poll(spread, pollOptions).toEqual(Array(5).fill(machines.map(({ address }) => address)));

    await trustHome(join(home, 'conclave'));
    const endLoad = startLoad(`https://${third.address}:8004`, (await conclave('token')).trim(), [
      'trading-1',
      'trading-2',
    ]);
    await conclave('up --pull never --rolling', { CONCLAVE_LOG_LEVEL: 'debug' });
    expect(await endLoad()).toBeGreaterThan(0);
    expect((await status()).nodes).toMatchObject(
      nodes.map(({ id, machine, addresses }) => ({ id, machine, addresses })),
    );

    await third.shutDown();
    const named = expect.stringMatching(new RegExp(`engine of node-5 cannot be reached: ${byTcp(third)}`));
    await conclave('kill node-1');
    expect(await conclave('logs node-3')).toContain('started');
    for (const words of ['logs node-5', 'kill node-5', 'upgrade-nodes --pull never', 'up 6 --pull never'])
      expect(await attempt(words), words).toMatchObject({ code: 69, err: named });
    const active = (await status()).nodes.filter((node) => node.status === 'active').map(({ name }) => name);
    expect(active).toEqual(['node-1', 'node-2', 'node-3', 'node-4', 'node-6']);

    await conclave('nodes remove node-5');
    await conclave(`up 6 --pull never --forget-host ${byTcp(third)}`);
    expect(await containersOn(second)).toEqual(['node-2', 'node-4', 'node-5']);

    await second.shutDown();
    expect(await attempt('down --volumes --yes')).toMatchObject({
      code: 69,
      err: expect.stringContaining(byTcp(second)),
    });
    await second.boot();
    await conclave('down --volumes --yes');
    expect([await containersOn(first), await containersOn(second), existsSync(join(home, 'conclave'))]).toEqual([
      [],
      [],
      false,
    ]);
  },
);
