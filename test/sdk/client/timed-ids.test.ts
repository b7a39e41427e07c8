import { expect, test } from 'vitest';
import { isTimedId, timeOfId } from '../../../node/lib/timed-id.ts';
import { refusal, type Sent, scripted } from './scripted.ts';

const dayMs = 24 * 3_600_000;
const tomorrow = () => ({ date: new Date(Date.now() + dayMs).toUTCString() });
const done = () => Response.json({ result: 1 }, { headers: tomorrow() });
const idsOf = (sent: Sent[]): string[] => sent.map(({ headers }) => headers['idempotency-key'] ?? '');
const daysAhead = (id: string): number | false =>
  isTimedId(id) && Math.abs(Math.round((timeOfId(id) - Date.now()) / dayMs));

test("a client whose clock is behind replaces its expired id, and keeps to the cluster's time", async () => {
  const { client, sent } = scripted([refusal(410, 'idExpired', tomorrow()), done(), done()]);
  expect([await client.task('a', {}), await client.task('a', {})]).toEqual([1, 1]);
  expect(idsOf(sent).map(daysAhead)).toEqual([0, false, 1]);
});

test('an id is not replaced if an earlier attempt may have run, or if the caller chose it', async () => {
  const { client, sent } = scripted([new Error('reset'), refusal(410, 'idExpired'), refusal(410, 'idExpired')]);
  await expect(client.task('a', {})).rejects.toMatchObject({ code: 'idExpired' });
  const [id] = idsOf(sent);
  await expect(client.task('a', {}, { id })).rejects.toMatchObject({ code: 'idExpired' });
  expect(idsOf(sent)).toEqual([id, id, id]);
});

test('the id of a run carries its time, and is replaced only if no attempt can have started the run', async () => {
  const refused = () => refusal(409, 'runRefuses', tomorrow());
  const { client, sent } = scripted([refused(), done(), new Error('reset'), refused()]);
  await client.start('work', 1);
  await expect(client.start('work', 2)).rejects.toMatchObject({ code: 'runRefuses' });
  expect(idsOf(sent).map(daysAhead)).toEqual([0, false, 1, 1]);
  expect(new Set(idsOf(sent)).size).toBe(3);
});
