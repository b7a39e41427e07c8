import { encodeConfiguration } from '../../../consensus/configuration.ts';
import { entryKinds } from '../../../consensus/entry.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import type { EffectOf, Write } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys, writeEntry } from '../../../node/kernel/log/records.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Message, MessageOf, MessageType, Position, TaskResult } from '../../../node/kernel/wire/message.ts';
import { ReplicaHead, StepEntry } from '../../../node/kernel/wire/messages.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import type { WritableRows } from '../../../node/lib/rows/rows.ts';
import type { ReplicaChange } from '../../../sim/engine/replica-logs.ts';
import type { Declared, Offered } from '../../../sim/world/needs.ts';
import { Eligibility } from '../../../sim/world/oracle/eligibility.ts';
import { Ledger } from '../../../sim/world/oracle/ledger.ts';

/** Records, messages and reports for tests of checkers: real ones, with the fields that matter to a test. */

type Report = EffectOf<'report'>['report'];

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

// ---- records ----

export const entry = (index: number, term: number, data = `${term}`) => ({ index, term, kind: 0, data: bytes(data) });
export const putEntry = (...args: Parameters<typeof entry>): Write => writeEntry(entry(...args));
export const putVoters = (index: number, term: number, voters: string[]): Write => {
  const data = encodeConfiguration({ voters, learners: [] });
  return writeEntry({ index, term, kind: entryKinds.configuration, data });
};

// ---- replicas ----

export const at = (epoch: number, sequence: number): Position => ({ epoch, sequence, checksum: 0 });

export function batchOf(write: (rows: WritableRows) => void): Uint8Array {
  const rows = new Overlay();
  write(rows);
  return rows.batch();
}

export const resultOf = (task: string, sequence: number, more: Partial<TaskResult> = {}): TaskResult => ({
  task,
  sequence,
  ok: true,
  value: bytes('1'),
  valueDropped: false,
  ...more,
});

/** An entry's fields, or what its writes are to hold. */
type Content = Partial<StepEntry> & { results?: readonly TaskResult[]; state?: string };

function entryAt(epoch: number, sequence: number, { results = [], state, ...fields }: Content): StepEntry {
  const writes = batchOf((rows) => {
    const table = new ResultTable({ nowMs: 0, wallMs: 0, settings: defaultSettings }, rows);
    for (const result of results) table.add(result);
    if (state !== undefined) rows.put(spaces.state, bytes(state));
  });
  return { ...at(epoch, sequence), writes, ...fields };
}

/** The head of a replica that has folded this step; with epoch 0, of one that has only its seal. */
export const putReplica = (agent: string, sealedEpoch: number, epoch: number, sequence: number): Write => ({
  key: keys.replica(agent),
  value: ReplicaHead.encode({ sealedEpoch, ...(epoch > 0 && { start: at(epoch, sequence) }) }),
});

export const putStep = (
  agent: string,
  epoch: number,
  sequence: number,
  content: Content = {},
  number = sequence,
): Write => ({
  key: keys.step(agent, number),
  value: StepEntry.encode(entryAt(epoch, sequence, content)),
});

/** A step of epoch 1 with one result. */
export const putResult = (agent: string, task: string, sequence: number, value = '1', ok = true): Write =>
  putStep(agent, 1, sequence, { results: [resultOf(task, sequence, { value: bytes(value), ok })] });

/** A replica with this seal gets a step; with epoch 0, it keeps only the seal. */
export function changeOf(
  agent: string,
  sealedEpoch: number,
  epoch: number,
  sequence: number,
  content: Content = {},
): ReplicaChange {
  const entry = entryAt(epoch, sequence, content);
  const replica = { epoch, sequence, checksum: entry.checksum, sealedEpoch, isComplete: true };
  const step = { epoch, sequence, checksum: entry.checksum, entries: [entry], isLate: epoch < sealedEpoch };
  return { agent, replica, ...(epoch > 0 && { step }) };
}

// ---- messages ----

const bodies = {
  voteRequest: { term: 1, pre: false, lastIndex: 0, lastTerm: 0, transfer: false },
  voteReply: { term: 1, pre: false, granted: true },
  appendRequest: {
    term: 1,
    previousIndex: 0,
    previousTerm: 0,
    commitIndex: 0,
    entries: [],
    round: 1,
    leader: '',
    ageMs: 0,
  },
  appendReply: { term: 1, success: true, matchIndex: 0, conflictIndex: 0, conflictTerm: 0, round: 1 },
  snapshotChunk: {
    term: 1,
    index: 1,
    snapshotTerm: 1,
    configuration: bytes(''),
    length: 0,
    offset: 0,
    data: bytes(''),
    checksum: 0,
    leader: '',
    ageMs: 0,
    round: 1,
  },
  snapshotReply: { term: 1, index: 1, offset: 0, installed: true, round: 1 },
  sealed: { agent: 'a', epoch: 1, granted: true, sealedEpoch: 1, entries: [] },
  replicated: { agent: 'a', epoch: 1, round: 1, log: {} },
  taskAsk: {
    task: 't',
    agent: 'a',
    payload: bytes('{}'),
    ttlMs: 1_000,
    priority: 5,
    key: '',
    retry: '',
    progress: false,
  },
  taskAnswer: { task: 't', agent: 'a', ok: true, value: bytes('1'), refusal: '' },
  activate: { agent: 'a', epoch: 1 },
  probe: { sequence: 1 },
  foundRelease: { round: 1 },
  removed: { node: 'n1', name: 'n1', removedBy: 'operator', removedMs: 1 },
} satisfies { [K in MessageType]?: MessageOf<K> };

/** A message; omitted fields do not matter. */
export const message = <K extends keyof typeof bodies>(type: K, body: Partial<MessageOf<K>> = {}): Message =>
  ({ type, body: { ...bodies[type], ...body } }) as Message;

export const received = (from: string, what: Message): Event => ({
  type: 'message',
  from,
  cluster: 'c',
  message: what,
});

// ---- decisions of the log ----

export const report = (index: number, kind: string, details: Record<string, unknown> = {}, text = kind): Report => ({
  index,
  atMs: 1,
  kind,
  text,
  details,
});

export const joined = (index: number, node: string): Report => report(index, 'memberJoined', { node, boot: 1 });
export const votersAre = (index: number, ...voters: string[]): Report => report(index, 'votersChanged', { voters });
export const created = (index: number, ...agents: string[]): Report =>
  report(index, 'agentsCreated', { agents, type: 'counter' });
export const placed = (index: number, agent: string, host: string, epoch: number, holders: string[]): Report =>
  report(index, 'agentPlaced', { agent, host, epoch, holders });
export const activated = (index: number, agent: string, epoch: number): Report =>
  report(index, 'agentActive', { agent, epoch });

/** A ledger with this report of n1. */
export function ledgerOf(...reports: Report[]): Ledger {
  const ledger = new Ledger();
  for (const one of reports) ledger.reported('n1', one);
  return ledger;
}

/** The oracle for agents with these declarations, on nodes with 1,000 MB and whatever `offers` adds. */
export function eligibilityOf(
  ledger: Ledger,
  declared: Record<string, Partial<Declared>>,
  offers: (node: string) => Partial<Offered> = () => ({}),
): Eligibility {
  const plain = { site: 's', capabilities: [], agentsMax: 100, labels: [], taints: [], dedicated: [] };
  return new Eligibility(ledger, {
    offered: (node) => ({ ...plain, node, capacity: { memory: 1_000 }, ...offers(node) }),
    declared: (agent) => ({ capabilities: [], ...declared[agent] }),
  });
}
