import { describe, expect, it, vi } from 'vitest';
import { agentErrors } from '../../../../node/agents/model/errors.ts';
import { blobErrors } from '../../../../node/features/blobs/shard-client.ts';
import { rankedFor } from '../../../../node/features/flows/model/directory.ts';
import { lookEveryMs } from '../../../../node/features/flows/retirement.ts';
import { errors } from '../../../../node/kernel/model/errors.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { counterSource } from '../../../fixtures/memory-runner.ts';
import { Served } from '../../../http/served.ts';

const served = new Served('/api/v1/flows', { variables: { CONCLAVE_CAPABILITIES: 'gpu,interpreter:python3' } });
const groupOf = async () =>
  (await served.cluster.call('GET', '/groups')).groups.find(({ group }: never) => group === 'research');
const typeOf = async () =>
  (await served.cluster.call('GET', '/types')).types.find(({ type }: never) => type === 'research');

async function put(code: string, more: object = {}, { runtime = 'node', query = '' } = {}) {
  const blob = await served.node.services.blobs.put(toBytes(code));
  const body = { code: { blob, runtime }, flows: [{ name: 'main' }], ...more };
  return (await served.send('PUT', `/research${query}`, body)).json();
}

const agents = ['research-1', 'research-2', 'research-3'];

describe('deploying flows', () => {
  it('a new type gets a group of three, and the same request changes nothing', async () => {
    expect(await put('a')).toEqual({ type: 'research', version: 1, changed: true, agents });
    expect(await put('a')).toEqual({ type: 'research', version: 1, changed: false, agents });
    expect(served.node.asked.filter(({ type }) => type === 'setGroup')).toHaveLength(1);
  });

  it.each([
    { earlier: 'kept', answer: { version: 1, changed: false } },
    { earlier: 'lost', answer: { version: 2, changed: true } },
  ])(
    'another reference to the same bytes is a new version only if the earlier blob is lost: $earlier',
    async (example) => {
      const { blobs } = served.node.services;
      const earlier = await blobs.put(toBytes('a'));
      await put('a');
      // The same hash in another shard.
      const other = earlier.replace(/^\d+/, (shard) => `${Number(shard) + 1}`);
      vi.spyOn(blobs, 'put').mockResolvedValue(other);
      vi.spyOn(blobs, 'hold').mockImplementation(async (blob) => {
        if (blob === earlier && example.earlier === 'lost') throw blobErrors.blobUnknown({ blob });
      });
      expect(await put('a')).toMatchObject(example.answer);
    },
  );

  it('a flow may keep its runs for a minute or longer', async () => {
    expect((await put('a', { flows: [{ name: 'main', keepMs: 59_999 }] })).error.message).toContain('"keep"');
    await put('a', { flows: [{ name: 'main', keepMs: 60_000 }] });
    expect((await served.send('GET', '')).json().flows).toMatchObject([{ keep_ms: 60_000 }]);
  });

  it('new code is an upgrade, and keeps the size and the placement', async () => {
    await put('a', { replicas: 5, capabilities: ['gpu'], holders: 1 });
    expect(await put('b')).toMatchObject({ version: 2, changed: true });
    expect(await groupOf()).toMatchObject({ replicas: 5, capabilities: ['gpu'], holders: 1 });
  });

  it('an upgrade that was rolled back is an error with the reason', async () => {
    await put('a');
    served.node.intercepts.agentType = async (_, real) => {
      const type = await real();
      const failure = { outcome: 'rolledBack', reason: 'it did not start' } as const;
      return { ...type, rolloutEnd: type.rolloutEnd && { ...type.rolloutEnd, ...failure } };
    };
    expect((await put('b')).error).toMatchObject({
      code: 'flowsNotReady',
      message: expect.stringContaining('it did not start'),
    });
  });

  it('a leader that is lost after the group was created does not make the deployment a refusal', async () => {
    served.node.intercepts.agentType = async (_, real) => ((await groupOf()) ? errors.leaderUnknown({}) : real());
    const { error } = await put('a');
    expect(error).toMatchObject({ code: 'flowsNotReady', message: expect.stringContaining('cannot reach a leader') });
    expect(error.message).not.toContain('Nothing was changed');
  });

  it('a refusal of the code says that nothing was changed only if the group is as it was', async () => {
    await put('a');
    served.node.intercepts.upgrade = () => agentErrors.versionsTooMany({ type: 'research', max: 8 });
    expect((await put('b', { replicas: 1 })).error.code).toBe('flowsNotReady');
    expect((await groupOf()).replicas).toBe(1);
    expect((await put('b', { replicas: 1 })).error.code).toBe('versionsTooMany');
  });

  it('Python needs a capability and no interpreter, and stays Python', async () => {
    await put('a', {}, { runtime: 'python3' });
    expect((await groupOf()).capabilities).toEqual(['interpreter:python3']);
    expect(served.node.askedFor('setGroup')[0]).not.toHaveProperty('interpreter');
    expect((await put('b')).error.message).toContain('run in python3');
  });

  it.each([
    [{ flows: [] }, '1 to 64 flows'],
    [{ flows: [{ name: 'a', schedule: { cron: 'daily', input: '' } }] }, 'the schedule of the flow "a"'],
    [{ flows: [{ name: 'a', schedule: { cron: '0 7 * * *', timeZone: 'Mars/Base', input: '' } }] }, 'the schedule'],
    [{ code: { blob: 'f'.repeat(64), runtime: 'node' } }, 'no blob'],
    [{ replicas: 0 }, 'replicas'],
  ])('%j is refused before anything is changed', async (more, text) => {
    expect((await put('a', more)).error.message).toContain(text);
    expect(await typeOf()).toBeUndefined();
  });

  it('a type of ordinary agents is neither replaced nor deleted', async () => {
    await served.cluster.deploy('a', { agent_type: 'research', source: counterSource });
    expect((await put('a')).error.message).toContain('has ordinary agents');
    expect((await served.send('DELETE', '/research')).json().error.code).toBe('flowUnknown');
  });

  describe('with fewer replicas', () => {
    const start = (id: string) => served.json('POST', '/research/runs', { id, input: 1 });
    const kept = async (): Promise<string[]> => (await served.json('GET', '')).flows[0].agents;
    const remove = async (id: string) => {
      await served.send('POST', `/research/runs/${id}/cancel`, { kill: true });
      expect((await served.send('DELETE', `/research/runs/${id}`)).statusCode).toBe(200);
    };

    /** Three agents, of which the second has a run. */
    async function withRun(): Promise<string> {
      await put('a');
      const entries = agents.map((id) => ({ id, created: 1, host: undefined }));
      const id = [...'abcdefghijklmnop'].find((id) => rankedFor(id, entries)[0]?.id === 'research-2') ?? '';
      expect(await start(id)).toMatchObject({ agent: 'research-2' });
      return id;
    }

    it('an agent stays, outside the group, for as long as it has a run', async () => {
      const id = await withRun();
      expect((await put('a', { replicas: 1 })).agents).toEqual(['research-1']);
      await served.send('POST', `/research/runs/${id}/cancel`, { kill: true });
      await served.cluster.until(async () => !(await kept()).includes('research-3'));
      await served.cluster.pass(2 * lookEveryMs);
      expect(await start(id)).toMatchObject({ agent: 'research-2', ended_at: expect.any(String) });
      expect((await put('a', { replicas: 2 })).agents).toEqual(['research-1', 'research-3']);
      expect(await start(id)).toMatchObject({ agent: 'research-2' });
      await remove(id);
      await served.cluster.until(async () => !(await kept()).includes('research-2'));
      expect(await kept()).toEqual(['research-1', 'research-3']);
    });

    it('force deletes the agents with their runs', async () => {
      const id = await withRun();
      await put('a', { replicas: 1 }, { query: '?force=true' });
      expect(await kept()).toEqual(['research-1']);
      expect(await served.refusal('GET', `/research/runs/${id}`)).toEqual([404, 'runUnknown']);
    });

    it('the deletion of the type takes retired agents along', async () => {
      await withRun();
      await put('a', { replicas: 1 });
      await served.send('DELETE', '/research?force=true');
      await served.cluster.until(async () => (await served.json('GET', '')).flows.length === 0);
    });
  });

  it('fewer replicas pass the guard of deletions before any code changes', async () => {
    await put('a');
    served.node.intercepts.setGroup = ({ force }, real) =>
      force ? real() : agentErrors.workUnfinished({ lost: 'a run' });
    expect((await put('b', { replicas: 1 })).error.code).toBe('workUnfinished');
    expect((await typeOf()).version).toBe(1);
    expect((await put('a', { replicas: 1 }, { query: '?force=true' })).agents).toHaveLength(1);
  });

  it('a deletion that fails after the group is gone is no refusal', async () => {
    await put('a');
    await served.cluster.deploy('beside', { agent_type: 'research' });
    served.node.intercepts.delete = () => errors.leaderUnknown({});
    const remove = async () => (await served.send('DELETE', '/research')).json().error.code;
    expect(await remove()).toBe('outcomeUnknown');
    await served.cluster.until(async () => (await groupOf()) === undefined);
    expect(await remove()).toBe('leaderUnknown');
  });

  it('the deletion of a type asks the guard about all its agents, and passes the confirmation on', async () => {
    await put('a');
    expect((await served.send('DELETE', '/research?force=true')).json()).toEqual({ type: 'research', agents });
    expect(served.node.asked.at(-1)).toMatchObject({ type: 'deleteGroup', along: agents, force: true });
  });
});
