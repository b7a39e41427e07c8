import { describe, expect, it } from 'vitest';
import { sourceIn } from '../../../node/agents/model/blob-references.ts';
import { needOf } from '../../../node/agents/model/constraints.ts';
import { allReferences } from '../../../node/features/blobs/collector.ts';
import { blobRoots } from '../../../node/features/blobs/module.ts';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import { Views } from '../../../node/features/flows/journal/views.ts';
import { sourceOf } from '../../../node/features/flows/model/manifest.ts';
import { whyImmovable } from '../../../node/features/sites/log/move-apply.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import type { Candidate } from '../../../strategies/candidate.ts';
import { filters } from '../../../strategies/feasibility.ts';

const [a, b, c] = ['a'.repeat(64), `1:${'b'.repeat(64)}`, 'c'.repeat(64)] as const;
const types = new Map([
  ['large', { source: 'export default {}', others: [{ source: sourceIn(a) }] }],
  ['flows', { source: sourceOf({ code: { blob: b, runtime: 'node' }, flows: [] }) }],
  ['small', { source: `export default {"blob":"${c}"}` }],
]);
const state = Object.assign(new ClusterState(modules), { types, agents: { ofType: () => [{ id: 'x' }] } });

describe('references to blobs', () => {
  it('include the code of flows and of earlier versions, and no text in ordinary code', () => {
    expect(blobRoots(state)).toEqual({ blobs: [a, b], agents: ['x'] });
  });

  const cluster =
    (silent?: string) =>
    async (operation: Operation): Promise<Outcome> => {
      if (operation.type !== 'query') return { ok: true, result: { blobs: ['code'], agents: ['x', 'y'] } };
      const { agent, question } = operation;
      if (agent === silent) return refusal(errors.agentNotReady({ agent }));
      const isLast = JSON.parse(question).after === `${agent}1`;
      return { ok: true, result: toBytes(JSON.stringify({ blobs: [agent + (isLast ? 2 : 1)], isLast })) };
    };

  it('include all pages of all journals', async () => {
    expect(await allReferences(cluster())).toEqual(['code', 'x1', 'x2', 'y1', 'y2']);
  });

  it('are not known while a flow agent is silent', async () => {
    await expect(allReferences(cluster('y'))).rejects.toMatchObject({ code: 'agentNotReady' });
  });
});

describe('the references of a journal', () => {
  const init = { agent: 'work-1', type: 'work', nowMs: () => 0 };

  function started() {
    const rows = new Overlay();
    const journal = new Journal({ ...init, rows });
    const code = { blob: 'code', runtime: 'node' } as const;
    return { journal, rows, run: journal.startRun({ id: 'r', flow: 'work', code, input: { blob: 'input' } }) };
  }

  /** Asks the journal as the collector does. */
  function referencesOf(journal: Journal): Promise<string[]> {
    const views = new Views(journal);
    return allReferences(async (operation) => {
      if (operation.type !== 'query') return { ok: true, result: { blobs: [], agents: [init.agent] } };
      return { ok: true, result: toBytes(JSON.stringify(views.answer(JSON.parse(operation.question)))) };
    });
  }

  it("are those of all its records, also after a restore, and none in users' JSON or of a closed step's models", async () => {
    const { journal, rows, run } = started();
    const approval = { code: 'x', details: { blob: 'details' } };
    journal.write(run, { t: 'opened', atMs: 0, key: '1', kind: 'step', name: 'work' });
    const answer = { blob: 'model', rest: [{ blob: 'part' }] };
    journal.write(run, { t: 'answered', key: '1', request: 'q', answer, usage: run.usage });
    journal.write(run, { t: 'opened', atMs: 0, key: '4', kind: 'step', name: 'done' });
    journal.write(run, { t: 'answered', key: '4', request: 'q', answer: { blob: 'used' }, usage: run.usage });
    journal.write(run, { t: 'closed', atMs: 0, key: '4', value: { blob: 'step' } });
    journal.write(run, { t: 'opened', atMs: 0, key: '2', kind: 'approval', name: 'Publish?', approval });
    journal.write(run, { t: 'signalled', name: 'go', id: 'a', value: { blob: 'event' } });
    journal.write(run, { t: 'signalled', name: 'go', id: 'b', value: '{"blob":"text"}' });
    const start = { ...run.start, id: 'child', input: { blob: 'note' } };
    journal.write(run, { t: 'noted', link: '3', note: { kind: 'start', start } });
    journal.write(run, { t: 'ended', atMs: 0, status: 'failed', value: { blob: 'result' } });
    journal.commit();
    const restored = new Journal({ ...init, rows });
    const all = ['code', 'details', 'event', 'input', 'model', 'note', 'part', 'result', 'step'];
    expect([await referencesOf(journal), await referencesOf(restored)]).toEqual([all, all]);
  });

  it('do not include a label with the name "blob"', async () => {
    const { journal, run } = started();
    journal.startRun({ ...run.start, id: 'labelled', labels: { blob: 'invoice.pdf' } });
    journal.commit();
    expect(await referencesOf(journal)).toEqual(['code', 'input']);
  });

  it('come in pages, each once', async () => {
    const { journal, run } = started();
    const blobs = Array.from({ length: 10_001 }, (_, at) => `event-${at}`);
    for (const blob of blobs) journal.write(run, { t: 'signalled', name: 'go', id: blob, value: { blob } });
    journal.commit();
    expect(new Views(journal).answer({ kind: 'blobs' })).toMatchObject({ isLast: false });
    expect(await referencesOf(journal)).toEqual(['code', ...blobs.sort(), 'input']);
  });
});

describe('the place of blobs', () => {
  it('neither a shard nor an agent with code in a blob moves to a site', () => {
    const why = (id: string, type: string) => whyImmovable(state, { id, type, active: {} } as AgentRecord);
    expect(why('conclave.blobs:0', 'conclave.blobs')).toMatch(/keeps this cluster's blobs/);
    expect(why('one', 'large')).toMatch(/kept as a blob/);
    expect(why('one', 'small')).toBeUndefined();
  });

  it('a shard can leave a draining node for one that is tainted and dedicated', () => {
    const node = { taints: ['gpu'], dedicated: ['model'], capabilities: [], agents: 0, agentsMax: 9 };
    const rejecting = (type: string) =>
      filters.filter((filter) => filter.rejects(node as unknown as Candidate, needOf({ type, capabilities: [] })));
    expect(rejecting('conclave.blobs')).toEqual([]);
    expect(rejecting('other').map(({ code }) => code)).toEqual(['dedicated', 'tainted']);
  });
});
