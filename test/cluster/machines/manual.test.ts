import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ensureOwnBase } from '../../../docker/base-image.ts';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { canHaveLab, type Machine, openLab, outputOf, pollOptions, root } from './lab.ts';

/** The lines of the shell blocks in one section of the page about deployment. */
async function commandsIn(heading: string): Promise<string[]> {
  const text = await readFile(join(root, 'docs/operate/deploy.md'), 'utf8');
  const section = text.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0];
  if (section === undefined) throw new Error(`docs/operate/deploy.md has no section "${heading}"`);
  return [...section.matchAll(/^```sh\n(.*?)\n```/gms)].flatMap(([, block = '']) => block.split('\n'));
}

/** Starts a machine with a base image, so that the commands of the manual ask no registry. */
async function bootWithBase(machine: Machine): Promise<void> {
  await machine.boot();
  await ensureOwnBase(await machine.engine());
}

test.skipIf(!canHaveLab())(
  'the commands of "Three hosts" work as written (needs root and dockerd; not in CI)',
  async () => {
    const { machines } = await openLab(3);
    await Promise.all(machines.map(bootWithBase));
    const exported = new Map<string, string>();
    const printed: string[] = [];
    const pasted = (pattern: RegExp): string => pattern.exec(printed.join('\n'))?.[0] ?? '';
    for (const line of await commandsIn('Three hosts')) {
      const [, name = '', written = ''] = /^(\S+)\$ (.*)$/.exec(line) ?? [];
      const machine = machines.find((one) => one.name === name) as Machine;
      const command = written
        .replace('10.0.0.11', machines[0]?.address ?? '')
        .replace('conclave-join-…', pasted(/conclave-join-\S+/))
        .replace('eyJ…', pasted(/^eyJ\S+/m));
      if (command.startsWith('export ')) exported.set(name, command);
      else if (command === 'sudo reboot') await machine.shutDown();
      else {
        if (!machine.isOn) await machine.boot();
        printed.push(await outputOf(machine.shell(`${exported.get(name) ?? ''}\n${command}`)));
      }
    }
    expect(printed).toContainEqual(expect.stringMatching(/"count": ?2/));
    for (const machine of machines) await outputOf(machine.shell('npx conclave down --volumes --yes'));
  },
);

test.skipIf(!canHaveLab('docker-compose'))(
  'the commands for compose make a cluster that outlasts a reboot (needs root, dockerd and docker-compose; not in CI)',
  async () => {
    const [machine] = (await openLab(1)).machines as [Machine];
    await bootWithBase(machine);
    const plugins = join(machine.directory, '.docker', 'cli-plugins');
    await mkdir(plugins, { recursive: true });
    await symlink((await outputOf(machine.shell('command -v docker-compose'))).trim(), join(plugins, 'docker-compose'));
    const commands = (await commandsIn('Compose')).join('\n');
    await outputOf(machine.shell(commands.replace('$PWD/.conclave', '$CONCLAVE_HOME')));
    const conclave = (words: string) =>
      outputOf(machine.conclave(`${words} --name compose --admin 127.0.0.1:8002 --timeout 240`));
    await conclave('deploy examples/trading');
    const task = `task trading-1 '{"symbol":"A","price":1}' --json`;
    await conclave(task);
    await machine.shutDown();
    await machine.boot();
    expect(JSON.parse(await conclave(task)).result.count).toBe(2);
  },
);

/** A root file system that has only links into /usr, where the programs of this machine are mounted. */
const rootWithSystemd = `mkdir -p os/etc/systemd/system os/root os/var/tmp os/var/log && cd os
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
echo root:x:0:0::/root:/bin/sh > etc/passwd; echo root:x:0: > etc/group; tr -d - < /proc/sys/kernel/random/uuid > etc/machine-id
tar -c . | docker import - os:1`;

test.skipIf(!canHaveLab('/usr/lib/systemd/systemd'))(
  'the commands for systemd make a node that outlasts a crash and a reboot, but not its removal (needs root, dockerd and systemd; not in CI)',
  async () => {
    const [first, second] = (await openLab(2)).machines as [Machine, Machine];
    await second.boot();
    const conclave = (words: string) => outputOf(first.conclave(`${words} --timeout 240`));
    await conclave(`up 3 --processes --join-address ${first.address}:7000`);
    try {
      await outputOf(second.shell(rootWithSystemd, {}, second.directory));
      const invitation = join(second.directory, 'invitation.txt');
      await writeFile(invitation, await conclave('invite'));
      const mounts = `-v /usr:/usr:ro -v ${root}:/opt/conclave:ro -v ${invitation}:/invitation.txt:ro`;
      const asMachine =
        '--cgroupns private --cap-add SYS_ADMIN --tmpfs /run --tmpfs /tmp --tmpfs /sys/fs/cgroup -e container=docker';
      const start = `--name os --hostname host-2 --network host --stop-signal SIGRTMIN+3 --restart always`;
      await outputOf(second.shell(`docker run -d ${start} ${asMachine} ${mounts} os:1 /usr/lib/systemd/systemd`));
      const inside = (commands: string) => second.shell(`docker exec os sh -ec '${commands}'`);
      const unit = async (): Promise<string> =>
        (await inside('systemctl show conclave -p ActiveState,NRestarts,ExecMainStatus')).out;
      await expect
        .poll(async () => (await inside('systemctl is-system-running')).out, pollOptions)
        .toMatch(/running|degraded/);

      await outputOf(inside((await commandsIn('systemd')).join('\n')));
      const seen = async (): Promise<StatusJson> => JSON.parse(await conclave('status --json'));
      const status = async () => (await seen()).nodes.find(({ name }) => name === 'host-2')?.status;
      await expect.poll(status, pollOptions).toBe('active');
      await conclave('deploy examples/trading --count 4 --strategy round_robin');
      const hosting = async () => (await seen()).agents.map((agent) => `${agent.status} on ${agent.host_name}`);
      await expect.poll(hosting, pollOptions).toContain('active on host-2');

      await outputOf(inside('systemctl kill --kill-whom main --signal KILL conclave'));
      await expect.poll(unit, pollOptions).toMatch(/NRestarts=1.*ActiveState=active/s);
      await conclave('nodes wait host-2');
      await second.shutDown();
      expect(await status()).toBe('left');
      await second.boot();
      await conclave('nodes wait host-2');

      await conclave('nodes remove host-2');
      await expect.poll(unit, pollOptions).toMatch(/NRestarts=0.*ExecMainStatus=67.*ActiveState=failed/s);
    } catch (error) {
      process.stdout.write((await second.shell('docker exec os journalctl -u conclave -n 30')).out);
      throw error;
    } finally {
      await conclave('down --volumes --yes');
    }
  },
);
