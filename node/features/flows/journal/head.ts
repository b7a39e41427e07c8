import type { RowKey } from '../../../lib/rows/rows.ts';
import { cutText } from '../../../lib/text.ts';
import { flowLimits } from '../model/limits.ts';
import type { RunStatus, RunSummary } from '../model/views.ts';
import type { CounterKind } from './counters.ts';
import { expiryOf } from './expiry.ts';
import { keyIn } from './layout.ts';
import { questionsOf } from './questions.ts';
import { toParent } from './records.ts';
import { isStep, type Link, peerOf, type Reservation, type Run } from './run.ts';

/** Only a host knows which of the `queued` runs are in an executor, and what they do there. */
export type StoredStatus = Exclude<RunStatus, 'running'>;
/** Runs that are counted together, and have one range of the index by status. */
export type RunClass = [flow: string, isCalled: 0 | 1, status: StoredStatus];
/** `created`: the log index of the agent's creation, or 0 if it is not known. */
export type Peer = [agent: string, created: number];
export type OpenApproval = [code: string, askedMs: number, place: number, dueMs: number];
/** What only the records of a run tell of its summary. */
export type Progress = Omit<RunSummary, 'id' | 'flow' | 'type' | 'agent' | 'status' | 'startedMs' | 'labels'>;

/**
 * The row by which a run is found. It follows from the run's records, and all index rows and counts follow from it, so
 * a run is listed and removed without a replay. An ordinary step of the run leaves it as it is. This is a stored format.
 */
export interface Head {
  serial: number;
  /** The agent that wrote it. A copy of that agent has another name. */
  agent: string;
  class: RunClass;
  startedMs: number;
  labels?: Record<string, string> | undefined;
  /** Missing while the run is runnable, since it would change with each step. */
  progress?: Progress | undefined;
  isDiscarded?: true | undefined;
  /** The run has ended, and no other run has to hear of its removal. */
  isAlone?: true | undefined;
  dueMs?: number | undefined;
  queue?: Run['queue'];
  /** The agents for which a note may be sent. */
  receivers?: string[] | undefined;
  /** The number of links that have notes and no message in flight. */
  owed?: number | undefined;
  inFlight?: [receiver: string, bytes: number][] | undefined;
  /** A model call of one of the run's steps has a reservation, or waits for one. */
  isCallingModel?: true | undefined;
  peers?: Peer[] | undefined;
  /** The codes of all approvals. */
  codes?: string[] | undefined;
  approvals?: OpenApproval[] | undefined;
  blobs?: string[] | undefined;
}

export const receiverOf = (link: Link): string => peerOf(link)?.agent ?? '';
export const maySend = (link: Link): boolean => link.inFlight === undefined && link.pausedUntilMs === undefined;

export function storedStatusOf(run: Run): StoredStatus {
  if (run.end !== undefined) return run.end.status;
  return run.cancellation !== undefined ? 'cancelling' : run.isRunnable ? 'queued' : 'waiting';
}

export function progressOf(run: Run): Progress {
  const { by, parent, input, preview = typeof input === 'string' ? input : '' } = run.start;
  const { end, usage } = run;
  const [current] = end ? [] : run.openOperations;
  const [asked] = end ? [] : questionsOf(run);
  return {
    usage,
    operations: run.operations.size,
    preview: cutText(preview, flowLimits.previewLengthMax),
    ...(run.retries > 0 && { retries: run.retries, haltedMs: run.haltedMs }),
    ...(end && { endedMs: end.atMs }),
    ...(end?.error && { error: end.error }),
    ...(run.cancellation && { cancelReason: run.cancellation.reason }),
    ...(by !== undefined && { startedBy: by }),
    ...(parent && { parent: { agent: parent.agent, run: parent.run } }),
    ...(current && { current: { kind: current.kind, name: current.name } }),
    ...(asked && { asked }),
  };
}

function dueMsOf(run: Run): number | undefined {
  let dueMs = (run.end === undefined ? run.cancellation?.dueMs : expiryOf(run)) ?? Infinity;
  if (run.end === undefined) for (const open of run.openOperations) dueMs = Math.min(dueMs, open.dueMs ?? Infinity);
  for (const link of run.owing) dueMs = Math.min(dueMs, link.pausedUntilMs ?? Infinity);
  return dueMs === Infinity ? undefined : dueMs;
}

/** The links whose other run has to answer a call, take the answer to one, or release a reservation. */
export function awaitedPeers(run: Run): Map<string, { agent: string; created?: number }> {
  const peers = new Map<string, { agent: string; created?: number }>();
  const reserving = run.reservations?.values().map(({ key }) => run.operation(key)) ?? [];
  for (const operations of [run.end === undefined ? run.openOperations : [], reserving])
    for (const { key, child } of operations) if (child !== undefined) peers.set(key, child);
  if (run.end === undefined && run.start.parent !== undefined) peers.set(toParent, run.start.parent);
  return peers;
}

function peersOf(run: Run): Peer[] {
  const peers: Peer[] = [];
  for (const { agent, created = 0 } of awaitedPeers(run).values())
    if (!peers.some((peer) => peer[0] === agent && peer[1] === created)) peers.push([agent, created]);
  return peers;
}

/** A run that has succeeded never needs its code again, nor a closed step the answers of its models. */
function blobsOf(run: Run): string[] {
  const blobs = new Set(run.blobs);
  if (run.end?.status !== 'succeeded') blobs.add(run.start.code.blob);
  for (const { notes } of run.owing) if (notes[0]?.kind === 'start') blobs.add(notes[0].start.code.blob);
  for (const { answers } of run.openOperations)
    for (const answer of answers?.values() ?? [])
      if (typeof answer === 'object' && 'blob' in answer)
        for (const { blob } of [answer, ...((answer as { rest?: (typeof answer)[] }).rest ?? [])]) blobs.add(blob);
  return [...blobs];
}

function openApprovalsOf({ end, approvals }: Run): OpenApproval[] {
  if (end !== undefined || approvals === undefined) return [];
  return [...approvals].flatMap<OpenApproval>(([code, { closed, atMs, dueMs = 0 }], place) =>
    closed === undefined ? [[code, atMs, place, dueMs]] : [],
  );
}

const some = <T>(items: T[]): T[] | undefined => (items.length > 0 ? items : undefined);

export function headOf(run: Run): Head {
  const { flow, parent, atMs } = run.start;
  const owing = [...run.owing];
  const inFlight = owing.filter((link) => link.inFlight !== undefined);
  const isOwn = ({ key, isPaused }: Reservation): boolean => !isPaused && isStep(run.operation(key));
  return {
    serial: run.serial,
    agent: run.agent,
    class: [flow, parent === undefined ? 0 : 1, storedStatusOf(run)],
    startedMs: atMs,
    labels: run.labels,
    progress: run.isRunnable ? undefined : progressOf(run),
    isDiscarded: run.isDiscarded || undefined,
    isAlone: (run.end !== undefined && run.links.size === 0 && !run.reservations?.size) || undefined,
    dueMs: dueMsOf(run),
    queue: run.queue,
    receivers: some([...new Set(owing.filter(maySend).map(receiverOf))]),
    owed: owing.length - inFlight.length || undefined,
    inFlight: some(inFlight.map((link) => [receiverOf(link), link.inFlight?.bytes ?? 0])),
    isCallingModel: run.reservations?.values().some(isOwn) || undefined,
    peers: some(peersOf(run)),
    codes: run.approvals && [...run.approvals.keys()],
    approvals: some(openApprovalsOf(run)),
    blobs: some(blobsOf(run)),
  };
}

/** The index rows of a run. That of an open approval has a value, and comes with the approval's code. */
export function indexKeysOf(id: string, head: Head | undefined): Map<RowKey, string | undefined> {
  const keys = new Map<RowKey, string | undefined>();
  if (head === undefined) return keys;
  const add = (...key: Parameters<typeof keyIn>): unknown => keys.set(keyIn(...key, id), undefined);
  if (!head.isDiscarded) {
    add('byStatus', ...head.class, head.startedMs);
    for (const label of Object.entries(head.labels ?? {})) add('byLabel', ...label, head.startedMs);
  }
  if (head.dueMs !== undefined) add('due', head.dueMs);
  if (head.queue !== undefined) add('queued', head.queue.name, head.queue.ticket);
  if (head.inFlight !== undefined || head.isCallingModel) add('inFlight');
  for (const receiver of head.receivers ?? []) add('unsent', receiver);
  for (const peer of head.peers ?? []) add('byPeer', ...peer);
  for (const code of head.codes ?? []) add('byApproval', code);
  for (const [code, askedMs, place, dueMs] of head.approvals ?? [])
    keys.set(keyIn('openApproval', head.class[0], askedMs, head.serial, place, dueMs), code);
  return keys;
}

/** What a run adds to the counters. */
export function* countsOf(head: Head | undefined): Generator<[CounterKind, string, number]> {
  if (head === undefined) return;
  if (!head.isDiscarded) yield ['runs', JSON.stringify(head.class), 1];
  if (head.queue !== undefined) yield ['queued', head.queue.name, 1];
  if (head.approvals !== undefined) yield ['approvals', head.class[0], head.approvals.length];
  if (head.owed !== undefined) yield ['agent', 'owed', head.owed];
  for (const receiver of head.receivers ?? []) yield ['unsent', receiver, 1];
  for (const peer of head.peers ?? []) yield ['peers', JSON.stringify(peer), 1];
  for (const blob of head.blobs ?? []) yield ['blobs', blob, 1];
}
