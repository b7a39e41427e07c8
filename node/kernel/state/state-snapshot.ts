import type { GroupRecord } from '../../agents/model/agent-spec.ts';
import type { RememberedRequest } from '../../agents/model/duplicate-requests.ts';
import type { PlannedMove } from '../../agents/model/plan.ts';
import type { Upgrade } from '../../agents/model/rollout.ts';
import { AgentTable } from '../../agents/registry/agent-table.ts';
import { Reservations } from '../../agents/registry/reservations.ts';
import { parseInSteps } from '../../lib/json-steps.ts';
import { fromBytes, joined, toBytes, toJson } from '../../lib/text.ts';
import type { Report } from '../interface/effect.ts';
import { type ClusterKeys, noKeys } from '../model/keys.ts';
import type { Drain } from '../model/node-status.ts';
import type { NodeId } from '../wire/message.ts';
import type { StoredAdmissions } from './admissions.ts';
import {
  type AgentRecord,
  ClusterState,
  type DeletedAgent,
  type Member,
  type TypeRecord,
  type Voter,
} from './cluster-state.ts';
import type { StoredResult } from './retried-commands.ts';

/** The first field of the head. Raise it with a step in `node/migrations/snapshots.ts` when the layout changes. */
export const snapshotFormat = 2;

/** The first part of a snapshot. A field for each slice comes last. The agents and the slices' blocks follow. */
interface Head {
  format: typeof snapshotFormat;
  index: number;
  turn: number;
  placedIndex: number;
  planned: [string, PlannedMove][];
  sessions: ReturnType<ClusterState['sessions']['encode']>;
  members: [NodeId, Member][];
  ending: [string, DeletedAgent][];
  types: [string, TypeRecord][];
  /** Left out when there are none. */
  groups?: [string, GroupRecord][] | undefined;
  /** Name, agents and content hash of each request, if it has one. */
  requests: [string, string[], number?][];
  admissions?: StoredAdmissions | undefined;
  voters: [NodeId, Voter][];
  voterNote?: ClusterState['voterNote'];
  rebalance?: ClusterState['rebalance'];
  timeouts?: ClusterState['timeouts'];
  audit: readonly Report[];
  logVersion: number;
  /** Left out while only the nodes' files have keys. */
  keys?: ClusterKeys | undefined;
  /** Left out when it is 0. */
  skipped?: number | undefined;
  retried?: StoredResult[] | undefined;
  /** Left out when there are none. */
  closed?: [string, number][] | undefined;
}

/** Bytes of each agent's record. */
interface Lengths {
  agents: number[];
}

const lengthBytes = 4;

function jsonOf(agent: AgentRecord): string {
  // The order is fixed, however the record was made: equal states have equal bytes.
  const fields = {
    id: agent.id,
    type: agent.type,
    strategy: agent.strategy,
    capabilities: agent.capabilities,
    constraints: agent.constraints,
    holdersWanted: agent.holdersWanted,
    topics: agent.topics,
    created: agent.created,
    placement: agent.placement,
    active: agent.active,
    reason: agent.reason,
    decision: agent.decision,
    migration: agent.migration,
    migrationEnd: agent.migrationEnd,
    partition: agent.partition,
    lineage: agent.lineage,
    branches: agent.branches,
    branchesBelow: agent.branchesBelow,
    crashLoop: agent.crashLoop,
    version: agent.version,
    upgrade: agent.upgrade && upgradeInOrder(agent.upgrade),
    writtenBy: agent.writtenBy,
    firstWrittenBy: agent.firstWrittenBy,
    loss: agent.loss,
    wentOnAt: agent.wentOnAt,
    sinceMs: agent.sinceMs,
    group: agent.group,
    together: agent.together,
    seat: agent.seat,
    lastMove: agent.lastMove,
    priority: agent.priority,
    preempts: agent.preempts,
    gaveWay: agent.gaveWay,
    hostReason: agent.hostReason,
    remote: agent.remote,
    origin: agent.origin,
    arrival: agent.arrival,
    sealedFor: agent.sealedFor,
    pause: agent.pause,
    retiredAt: agent.retiredAt,
  } satisfies { [Field in keyof AgentRecord]-?: unknown };
  return JSON.stringify(fields);
}

/** Puts the optional fields of a member last, in a fixed order: equal states have equal bytes. */
const inOrder = ({ drain, exit, ...member }: Member): Member => ({
  ...member,
  drain: drain && drainInOrder(drain),
  exit,
});

/** A drain from a snapshot lacks the fields that were undefined, and gets them back in another place. */
const drainInOrder = ({ since, deadlineMs, asked, stopping, overdue, done }: Drain): Drain => ({
  since,
  deadlineMs,
  asked,
  stopping,
  overdue,
  done,
});

/** The same holds for an upgrade. */
const upgradeInOrder = ({ rollout, from, settled, stays, left, returned }: Upgrade): Upgrade =>
  ({ rollout, from, settled, stays, left, returned }) satisfies Record<keyof Upgrade, unknown>;

type BeforeRequests = Pick<
  Head,
  'format' | 'index' | 'turn' | 'placedIndex' | 'planned' | 'sessions' | 'members' | 'ending' | 'types' | 'groups'
>;

function headBeforeRequests(state: ClusterState): BeforeRequests {
  const { index, members, deletedAgents, types, sessions } = state;
  return {
    format: snapshotFormat,
    index,
    turn: state.placementCount,
    placedIndex: state.placedIndex,
    planned: [...state.plannedMoves],
    sessions: sessions.encode(),
    members: [...members].map(([node, member]) => [node, inOrder(member)]),
    ending: [...deletedAgents],
    types: [...types],
    groups: state.groups.size > 0 ? [...state.groups] : undefined,
  };
}

type AfterRequests = Omit<Head, keyof BeforeRequests | 'requests'>;

/** Makes the encoder leave secrets out. `hasLinkKeys`: slices keep their keys, since the file will be encrypted. */
export interface ForBackup {
  hasLinkKeys: boolean;
}

/** The network keys and the admissions would let a host join, and no restore reads them. */
const withoutKeys = (head: AfterRequests): AfterRequests => ({
  ...head,
  admissions: undefined,
  keys: head.keys && { ...noKeys, retired: head.keys.retired },
});

function headAfterRequests(state: ClusterState): AfterRequests {
  const { voters, voterNote, rebalance, history } = state;
  return {
    admissions: state.admissions.encode(),
    voters: [...voters],
    voterNote,
    rebalance,
    timeouts: state.timeouts,
    audit: history.reports,
    logVersion: state.logVersion,
    keys: state.keys === noKeys ? undefined : state.keys,
    skipped: state.skipped > 0 ? state.skipped : undefined,
    retried: state.retried.encode(),
    closed: state.closedAgents.size > 0 ? [...state.closedAgents] : undefined,
  };
}

const empty = new ClusterState();
const headFields = new Set([
  'requests',
  'agents',
  ...Object.keys({ ...headBeforeRequests(empty), ...headAfterRequests(empty) }),
]);

/** The text of a long JSON list without its brackets, in pieces. */
class ListText {
  readonly pieces: Uint8Array[] = [];
  length = 0;

  add(items: readonly unknown[]): void {
    if (items.length === 0) return;
    this.pieces.push(toBytes(`${this.length === 0 ? '' : ','}${JSON.stringify(items).slice(1, -1)}`));
    this.length += items.length;
  }
}

/**
 * Encodes a state for a snapshot, in steps: length of the head, head as JSON, agents, blocks of slices. The result is
 * the state as it was when the encoder was made, since records of agents and requests are replaced and never changed.
 */
export class StateEncoder {
  readonly #beforeRequests: string;
  readonly #afterRequests: string;
  readonly #requests: readonly [string, RememberedRequest][];
  readonly #agents: readonly AgentRecord[];
  /** The last fields of the head, each with a comma before it. */
  readonly #slicesText: string;
  readonly #sliceBlocks: Uint8Array[] = [];
  /** The two lists of the head that have an item for each agent. */
  readonly #requestsText = new ListText();
  readonly #lengthsText = new ListText();
  readonly #blocks: Uint8Array[] = [];

  constructor(state: ClusterState, backup?: ForBackup) {
    const omitsKeys = backup?.hasLinkKeys === false;
    this.#beforeRequests = toJson(headBeforeRequests(state));
    this.#afterRequests = toJson(backup ? withoutKeys(headAfterRequests(state)) : headAfterRequests(state));
    this.#requests = [...state.requests];
    this.#agents = Array.from(state.agents.values());
    const fields = state.modules.slices.values().map((module) => {
      const stored = backup && module.isSecret ? undefined : state.of(module).encode(this.#sliceBlocks, omitsKeys);
      return stored === undefined ? '' : `,"${module.name}":${toJson(stored)}`;
    });
    this.#slicesText = [...fields].join('');
  }

  /** Encodes the next agents, and requests that name about as many. Returns whether more are left. */
  encodeAgents(count: number): boolean {
    const done = this.#lengthsText.length;
    const texts = this.#agents.slice(done, done + count).map(jsonOf);
    // A buffer for each agent would keep the garbage collector busier than the encoding does.
    const text = texts.join('');
    const block = toBytes(text);
    const isAscii = block.byteLength === text.length;
    this.#lengthsText.add(texts.map((one) => (isAscii ? one.length : toBytes(one).byteLength)));
    if (texts.length > 0) this.#blocks.push(block);
    this.#encodeRequests(count);
    return this.#lengthsText.length < this.#agents.length || this.#requestsText.length < this.#requests.length;
  }

  #encodeRequests(agentsMin: number): void {
    const some: Head['requests'] = [];
    let named = 0;
    for (const [request, { agents, contentHash }] of this.#requests.slice(this.#requestsText.length)) {
      some.push(contentHash === undefined ? [request, agents] : [request, agents, contentHash]);
      named += agents.length;
      if (named >= agentsMin) break;
    }
    this.#requestsText.add(some);
  }

  /** Encodes the rest, and returns the snapshot's data in pieces. Works once, because the encoder keeps no copy. */
  takePieces(): Uint8Array[] {
    this.encodeAgents(Number.POSITIVE_INFINITY);
    const head = [
      toBytes(`${this.#beforeRequests.slice(0, -1)},"requests":[`),
      ...this.#requestsText.pieces.splice(0),
      toBytes(`],${this.#afterRequests.slice(1, -1)},"agents":[`),
      ...this.#lengthsText.pieces.splice(0),
      toBytes(`]${this.#slicesText}}`),
    ];
    const headBytes = head.reduce((sum, { byteLength }) => sum + byteLength, 0);
    const length = new Uint8Array(lengthBytes);
    new DataView(length.buffer).setUint32(0, headBytes);
    return [length, ...head, ...this.#blocks.splice(0), ...this.#sliceBlocks.splice(0)];
  }
}

/** Encodes the whole state at once. */
export const encodeState = (state: ClusterState, backup?: ForBackup): Uint8Array =>
  joined(new StateEncoder(state, backup).takePieces());

/** The content of a snapshot, with its indexes, which no cluster state has adopted yet. */
export interface DecodedState {
  readonly head: Head;
  readonly agents: AgentTable;
  readonly reservations: Reservations;
  /** The blocks of the slices. */
  readonly blocks: Uint8Array;
}

/**
 * Decodes what `encodeState` encoded, and yields after each step of so many agents, or bytes of the head. Throws on other
 * bytes. `previous`: the table that is to be replaced, which is only read.
 */
export function* decodeState(
  bytes: Uint8Array,
  previous: AgentTable,
  step: { agents: number; bytes: number },
): Generator<void, DecodedState> {
  let at = lengthBytes;
  const next = (length: number): Uint8Array => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  const headBytes = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(0);
  const head = (yield* parseInSteps(next(headBytes), step.bytes)) as Head & Lengths;
  if (head.format !== snapshotFormat) throw new Error(`the snapshot has the unknown format ${head.format}`);
  const agents = previous.emptyCopy();
  const reservations = new Reservations();
  for (const length of head.agents) {
    if (agents.size > 0 && agents.size % step.agents === 0) yield;
    const agent = recordIn(fromBytes(next(length)), previous);
    agents.set(agent.id, agent);
    reservations.change(undefined, agent);
  }
  return { head, agents, reservations, blocks: bytes.subarray(at) };
}

/** Both tables share a record that has not changed: two whole states of the largest size do not fit into the heap. */
function recordIn(json: string, previous: AgentTable): AgentRecord {
  const agent = JSON.parse(json) as AgentRecord;
  const known = previous.get(agent.id);
  return known !== undefined && jsonOf(known) === json ? known : agent;
}

/** Replaces the content of a state by what `encodeState` encoded, at once. Throws on other bytes. */
export function loadState(state: ClusterState, bytes: Uint8Array): void {
  const whole = Number.POSITIVE_INFINITY;
  const steps = decodeState(bytes, new AgentTable(), { agents: whole, bytes: whole });
  let step = steps.next();
  while (!step.done) step = steps.next();
  adoptState(state, step.value);
}

/** Replaces the content of a state, in a time that does not grow with its agents. `decoded` is used up. */
export function adoptState(state: ClusterState, decoded: DecodedState): void {
  const { head, agents } = decoded;
  loadSlices(state, decoded);
  state.index = head.index;
  state.skipped = head.skipped ?? 0;
  state.retried.load(head.retried);
  state.placementCount = head.turn;
  state.placedIndex = head.placedIndex;
  fill(state.plannedMoves, head.planned);
  state.sessions.load(head.sessions);
  fill(state.members, head.members);
  state.admissions.load(head.admissions);
  fill(state.deletedAgents, head.ending);
  fill(state.closedAgents, head.closed ?? []);
  fill(state.types, head.types);
  fill(state.groups, head.groups ?? []);
  fill(
    state.requests,
    head.requests.map(([request, agents, contentHash]) => [request, { agents, contentHash }]),
  );
  fill(state.voters, head.voters);
  state.voterNote = head.voterNote;
  state.rebalance = head.rebalance;
  state.timeouts = head.timeouts;
  state.history.load(head.audit);
  state.logVersion = head.logVersion;
  state.keys = head.keys ?? noKeys;
  state.names.forget();
  state.agents = agents;
  state.reservations = decoded.reservations;
}

/** Throws, with the state unchanged, if the head has a field that nothing would load: the next snapshot would lose it. */
function loadSlices(state: ClusterState, { head, blocks }: DecodedState): void {
  const { slices } = state.modules;
  const stored: Record<string, unknown> = { ...head };
  const unknown = Object.keys(stored).find((field) => !headFields.has(field) && !slices.has(field));
  if (unknown !== undefined) throw new Error(`the snapshot has the state of "${unknown}", which this program lacks`);
  let at = 0;
  const nextBlock = (length: number): Uint8Array => blocks.subarray(at, (at += length));
  // The blocks are in the order of the head's fields, whatever order the modules have by now.
  for (const name of new Set([...Object.keys(stored), ...slices.keys()])) {
    const module = slices.get(name);
    if (module !== undefined) state.of(module).load(stored[name] as undefined, nextBlock);
  }
}

function fill<V>(map: Map<string, V>, entries: readonly [string, V][]): void {
  map.clear();
  for (const [key, value] of entries) map.set(key, value);
}
