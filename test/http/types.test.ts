import { describe, expect, it } from 'vitest';
import { counterSource } from '../fixtures/memory-runner.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', {
  agents: ['a', 'b'],
  variables: { CONCLAVE_CAPABILITIES: 'interpreter:python3' },
});
const next = `${counterSource} // 2`;
const upgrade = (body: object, type = 'counter') => served.json('POST', `/types/${type}/upgrade`, body);
const rolloutEnd = (type = 'counter') =>
  served.cluster.until(async () => {
    const { rollout, rollout_end: end } = await served.json('GET', `/types/${type}`);
    return rollout === null && end;
  });

describe('types', () => {
  it('types are listed with their versions, and unknown values are null', async () => {
    const counter = {
      type: 'counter',
      runtime: 'worker threads',
      version: 1,
      previous_version: null,
      ids_kept_ms: 24 * 3_600_000,
      versions: [{ version: 1, agents: 2 }],
      rollout: null,
      rollout_end: null,
    };
    expect((await served.send('GET', '/types')).json()).toEqual({ types: [counter] });
    expect(await served.json('GET', '/types/counter?consistency=leader')).toEqual(counter);
    expect(served.node.asked.at(-1)).toMatchObject({ consistency: 'leader' });
  });

  it('a type shows a running rollout, and how the last one ended', async () => {
    const number = expect.any(Number);
    await upgrade({ source: next, settle_ms: 600_000 });
    await served.cluster.pass(2_000);
    expect((await served.json('GET', '/types/counter')).rollout).toMatchObject({
      since: number,
      since_ms: number,
      from: 1,
      to: 2,
      phase: 'forward',
      max_failures: 2,
      settle_ms: 600_000,
      reason: null,
      failed_agent: null,
      counts: { settling: 1, pending: 1 },
      agents: expect.arrayContaining([{ agent: 'a', version: 2, progress: 'settling', reason: null }]),
    });
    await served.send('DELETE', '/types/counter/upgrade');
    await rolloutEnd();
    await upgrade({ source: 'export default {}', max_failures: 0 });
    expect(await rolloutEnd()).toMatchObject({
      since: number,
      from: 1,
      to: 3,
      outcome: 'rolledBack',
      reason: expect.stringContaining('its module cannot be used'),
      failed_agent: 'a',
      stays: [],
      left: [],
    });
  });
});

describe('an upgrade', () => {
  it('an upgrade accepts code like a deployment, its rules, and an idempotency key', async () => {
    const body = { source: next, max_failures: 0, settle_ms: 500 };
    for (const _ of ['first', 'repeated']) {
      const answer = await served.send('POST', '/types/counter/upgrade', body, { 'idempotency-key': 'once' });
      expect([answer.statusCode, answer.json().rollout]).toMatchObject([
        200,
        { to: 2, max_failures: 0, settle_ms: 500 },
      ]);
    }
    const program = (source: string) => ({ runtime: 'process', interpreter: 'python3', source });
    const runs = async (source: string) => (await served.json('POST', '/types/talk/compare', program(source))).same;
    await served.cluster.deploy('talk', { agent_type: 'talk', ...program('one()') });
    await upgrade({ ...program('two()'), settle_ms: 1 }, 'talk');
    await rolloutEnd('talk');
    expect(await runs('two()')).toBe(true);
    expect(await upgrade({ previous: true }, 'talk')).toMatchObject({ rollout: { from: 2 } });
    expect(await rolloutEnd('talk')).toMatchObject({ from: 2, to: 1, outcome: 'complete' });
    expect(await runs('one()')).toBe(true);
  });

  it.each([
    ['nothing to upgrade to', {}],
    ['code beside the version before', { source: 'mine', previous: true }],
    ['a program that nothing runs', { source: 'run()', runtime: 'process' }],
    ['too many failures', { source: 'mine', max_failures: 101 }],
    ['no time to hold', { source: 'mine', settle_ms: 0 }],
    ['a container that is none', { runtime: 'container', container: { image: 'a', privileged: true } }],
  ])('an upgrade with %s is refused', async (_what, body) => {
    const answer = await served.send('POST', '/types/counter/upgrade', body);
    expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    expect(served.node.asked).toEqual([]);
  });

  it('an upgrade can be rolled back, and without one the reason is given', async () => {
    expect(await served.refusal('DELETE', '/types/counter/upgrade')).toEqual([409, 'rolloutUnknown']);
    await upgrade({ source: next, settle_ms: 600_000 });
    await served.cluster.pass(1_000);
    expect((await served.json('DELETE', '/types/counter/upgrade')).rollout).toMatchObject({ phase: 'back' });
  });
});
