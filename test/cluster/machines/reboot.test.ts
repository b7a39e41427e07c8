import { expect, test } from 'vitest';
import { canHaveLab, crash, type Machine, openLab, outputOf, pollOptions } from './lab.ts';

test.skipIf(!canHaveLab())(
  'a machine that reboots has its nodes back, except those that were killed or removed (needs root and dockerd; not in CI)',
  async () => {
    const [machine] = (await openLab(1)).machines as [Machine];
    await machine.boot();
    const conclave = (words: string) => outputOf(machine.conclave(`${words} --timeout 240`));
    const inspect = async (number: number) =>
      (await machine.engine()).getContainer(`conclave-node-${number}`).inspect();
    const count = async () =>
      JSON.parse(await conclave(`task trading-1 '{"symbol":"A","price":1}' --json`)).result.count;
    const active = async (): Promise<string[]> => {
      const { nodes } = JSON.parse(await conclave('nodes --json')) as { nodes: { name: string; status: string }[] };
      return nodes.flatMap(({ name, status }) => (status === 'active' ? [name] : []));
    };

    const refused = await machine.conclave('up 1 --pull never --https --timeout 240', { CONCLAVE_VOTERS: '9' });
    expect(refused).toMatchObject({ code: 70, err: expect.stringMatching(/code 64.*CONCLAVE_VOTERS/s) });
    expect((await inspect(1)).RestartCount).toBe(1);
    await conclave('up 5 --pull never --https');
    await conclave('deploy examples/trading');
    expect(await count()).toBe(1);

    crash(await inspect(1));
    await expect.poll(async () => (await inspect(1)).RestartCount, pollOptions).toBe(1);
    await expect.poll(active, pollOptions).toHaveLength(5);

    await conclave('nodes remove node-5');
    await expect.poll(() => conclave('logs node-5'), pollOptions).toContain('stays down with exit code 67');
    expect((await machine.conclave('up 5 --pull never --timeout 240')).err).toContain('node-5 was removed');
    await conclave('drain node-4 --wait');
    await conclave('kill node-4');

    const isHeld = async () => /stays down with exit code 67.*\n$/.test(await conclave('logs node-5 --lines 3'));
    for (const [at, outage] of [() => machine.shutDown(), () => machine.losePower()].entries()) {
      await outage();
      await machine.boot();
      expect(await count()).toBe(at + 2);
      await expect.poll(active, pollOptions).toEqual(['node-1', 'node-2', 'node-3']);
      expect((await inspect(4)).State).toMatchObject({ Running: false, ExitCode: 137 });
      await expect.poll(isHeld, pollOptions).toBe(true);
    }
    await expect.poll(async () => (await inspect(2)).State.Health?.Status, pollOptions).toBe('healthy');
    expect((await inspect(5)).RestartCount).toBeLessThanOrEqual(1);
    const hasFailedCheck = async () => (await inspect(5)).State.Health?.FailingStreak;
    await expect.poll(hasFailedCheck, pollOptions).toBeGreaterThan(0);

    await conclave('down --volumes --yes');
    const engine = await machine.engine();
    expect([await engine.listContainers({ all: true }), (await engine.listVolumes()).Volumes]).toEqual([[], []]);
  },
);
