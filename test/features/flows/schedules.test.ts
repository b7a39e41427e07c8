import { expect, test } from 'vitest';
import { type FlowOptions, flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const hourMs = 3_600_000;

/** A type whose flow has a schedule, and the ids of the runs that it has begun. */
async function scheduled(schedule: NonNullable<FlowOptions['schedule']>, from: string, replicas = 1) {
  const cluster = new SmallCluster();
  const fired: string[] = [];
  const flowOf = (given: typeof schedule) =>
    flow('report', (run) => run.step('note', () => fired.push(run.id.slice('report:'.length))), { schedule: given });
  const deploy = (given: typeof schedule): void => cluster.deploy('report', [flowOf(given)], replicas);
  cluster.nowMs = Date.parse(from);
  deploy(schedule);
  await cluster.pass(1_000);
  /** The agent starts again after a time in which it did not run. */
  const comeBackAt = async (time: string): Promise<void> => {
    cluster.nowMs = Date.parse(time);
    cluster.crash('report-1');
    await cluster.pass(1_000);
  };
  return { cluster, fired, deploy, comeBackAt };
}

test('a fixed time starts one run in a double hour, also if the agent restarts between its two occurrences', async () => {
  const schedule = { cron: '30 2 * * *', timeZone: 'Europe/Berlin' };
  const { cluster, fired, comeBackAt } = await scheduled(schedule, '2027-10-31T00:00Z', 3);
  await cluster.pass(hourMs);
  await comeBackAt('2027-10-31T01:10Z');
  await cluster.pass(25 * hourMs);
  expect(fired).toEqual(['2027-10-31T00:30:00Z', '2027-11-01T01:30:00Z']);
});

test('of the times that were missed, the latest one fires', async () => {
  const { cluster, fired, comeBackAt } = await scheduled({ cron: '0 * * * *' }, '2027-01-04T05:10Z');
  await comeBackAt('2027-01-07T09:30Z');
  await cluster.pass(hourMs);
  expect(fired).toEqual(['2027-01-07T09:00:00Z', '2027-01-07T10:00:00Z']);
});

test('with "skip", a time fires only within its first minute', async () => {
  const { fired, comeBackAt } = await scheduled({ cron: '0 * * * *', missed: 'skip' }, '2027-01-04T05:10Z');
  await comeBackAt('2027-01-04T09:01:05Z');
  await comeBackAt('2027-01-04T11:00:55Z');
  expect(fired).toEqual(['2027-01-04T11:00:00Z']);
});

test.each([
  [{}, ['2027-01-04T07:00:00Z']],
  [{ missed: 'skip' as const }, []],
])('a full disk is reported for each time, and counts as an outage: %j', async (missed, late) => {
  const { cluster, fired } = await scheduled({ cron: '0 * * * *', ...missed }, '2027-01-04T05:59Z', 2);
  cluster.fullDisk = 'node-2';
  await cluster.pass(hourMs + 180_000);
  expect([fired, cluster.delayed]).toEqual([[], ['report:2027-01-04T06:00:00Z', 'report:2027-01-04T07:00:00Z']]);
  cluster.fullDisk = undefined;
  await cluster.pass(30_000);
  expect(fired).toEqual(late);
  await cluster.pass(hourMs);
  expect(fired).toEqual([...late, '2027-01-04T08:00:00Z']);
});

test('a changed schedule has missed nothing', async () => {
  const { cluster, fired, deploy } = await scheduled({ cron: '0 23 * * *' }, '2027-01-04T05:10Z');
  await cluster.pass(3 * hourMs);
  deploy({ cron: '0 7,9 * * *' });
  await cluster.pass(hourMs);
  expect(fired).toEqual(['2027-01-04T09:00:00Z']);
});

test.each([
  [{ cron: '0 * * * *', timeZone: 'Mars/Olympus' }, '"Mars/Olympus" is no time zone'],
  [{ cron: 'hourly' }, '"hourly" is no cron expression'],
])('an agent that cannot evaluate %j says so once, and works on', async (schedule, why) => {
  const { cluster, fired } = await scheduled(schedule, '2027-01-04T05:10Z');
  await cluster.pass(2 * hourMs);
  expect(fired).toEqual([]);
  expect(await cluster.end(await cluster.start('report'))).toBe(1);
  expect(cluster.printed).toEqual([expect.stringContaining(`"report" does not fire on this node: ${why}`)]);
});
