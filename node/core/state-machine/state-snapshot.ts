import type { Report } from '../interface/effect.ts';
import type { Account } from '../model/access/account.ts';
import { type ClusterKeys, noKeys } from '../model/access/keys.ts';
import type { ListedToken } from '../model/access/listed-token.ts';
import type { ScheduledBackups } from '../model/backup/schedule.ts';
import type { Drain } from '../model/drain.ts';
import type { GroupRecord } from '../model/group.ts';
import type { PlannedMove } from '../model/plan.ts';
import type { SiteMove } from '../model/sites/move.ts';
import { joined } from '../primitives/bytes.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../primitives/text.ts';
import type { NodeId } from '../wire/message.ts';
import type { StoredAdmissions } from './access/admissions.ts';
import type { StoredTrail } from './access/audit-trail.ts';
import type { AgentRecord, ClusterState, DeletedAgent, KvRecord, Member, TypeRecord, Voter } from './cluster-state.ts';
import type { StoredGateway } from './gateway-table.ts';
import type { StoredRegistrants } from './registrant-table.ts';
import type { StoredHome } from './sites/home-state.ts';
import type { StoredSites } from './sites/site-table.ts';
import type { StoredBacklog } from './webhook-backlog.ts';

/** The first part of a snapshot. The agents and the values of the key-value space follow, in the order given here. */
interface Head {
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
  /** Missing in the snapshots of older nodes. */
  trail?: StoredTrail;
  /** Left out when there are none. */
  accounts?: [string, Account][] | undefined;
  /** Left out when there are none. */
  tokens?: [string, ListedToken][] | undefined;
  backups?: ScheduledBackups | undefined;
  /** Left out when it is 1. */
  logVersion?: number | undefined;
  /** Left out without a webhook. */
  webhook?: StoredBacklog | undefined;
  registrants?: StoredRegistrants | undefined;
  sites?: StoredSites | undefined;
  home?: StoredHome | undefined;
  siteMoves?: readonly SiteMove[] | undefined;
  gateway?: StoredGateway | undefined;
  /** Left out while only the nodes' files have keys. */
  keys?: ClusterKeys | undefined;
  /** Left out when it is 0. */
  skipped?: number | undefined;
  restore?: ClusterState['restore'];
}

/** The last fields of the head, which say how the rest of the snapshot is divided. */
interface Lengths {
  /** Bytes of each agent's record. */
  agents: number[];
  /** Key, log index of the last change, bytes of the value. */
  kv: [string, number, number][];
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
    upgrade: agent.upgrade,
    writtenBy: agent.writtenBy,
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
    remote: agent.remote,
    origin: agent.origin,
    arrival: agent.arrival,
    sealedFor: agent.sealedFor,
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

function headOf(state: ClusterState): Head {
  const { index, members, deletedAgents, types, requests, sessions, voters, voterNote, rebalance, audit } = state;
  return {
    index,
    turn: state.placementCount,
    placedIndex: state.placedIndex,
    planned: [...state.plannedMoves],
    sessions: sessions.encode(),
    members: [...members].map(([node, member]) => [node, inOrder(member)]),
    ending: [...deletedAgents],
    types: [...types],
    groups: state.groups.size > 0 ? [...state.groups] : undefined,
    requests: [...requests].map(([request, { agents: made, contentHash }]) =>
      contentHash === undefined ? [request, made] : [request, made, contentHash],
    ),
    admissions: state.admissions.encode(),
    voters: [...voters],
    voterNote,
    rebalance,
    timeouts: state.timeouts,
    audit: audit.reports,
    accounts: state.accounts.size > 0 ? [...state.accounts] : undefined,
    trail: state.trail.encode(),
    tokens: state.tokens.size > 0 ? [...state.tokens] : undefined,
    backups: state.backups,
    logVersion: state.logVersion > 1 ? state.logVersion : undefined,
    webhook: state.webhook.encode(),
    registrants: state.registrants.encode(),
    sites: state.sites.encode(),
    home: state.home.encode(),
    siteMoves: state.siteMoves.encode(),
    gateway: state.gateway.encode(),
    keys: state.keys === noKeys ? undefined : state.keys,
    skipped: state.skipped > 0 ? state.skipped : undefined,
    restore: state.restore,
  };
}

/**
 * Encodes a state for a snapshot, in steps: length of the head, head as JSON, agents, values of the keys. The result is
 * the state as it was when the encoder was made, since records of agents and keys are replaced and never changed.
 */
export class StateEncoder {
  readonly #head: string;
  readonly #agents: readonly AgentRecord[];
  readonly #kv: readonly [string, KvRecord][];
  readonly #agentLengths: number[] = [];
  readonly #blocks: Uint8Array[] = [];

  constructor(state: ClusterState) {
    this.#head = toJson(headOf(state));
    this.#agents = [...state.agents.values()];
    this.#kv = [...state.kv];
  }

  /** Encodes the next agents. Returns whether more are left. */
  encodeAgents(count: number): boolean {
    const done = this.#agentLengths.length;
    const texts = this.#agents.slice(done, done + count).map(jsonOf);
    // A buffer for each agent would keep the garbage collector busier than the encoding does.
    const text = texts.join('');
    const block = toBytes(text);
    const isAscii = block.byteLength === text.length;
    for (const one of texts) this.#agentLengths.push(isAscii ? one.length : toBytes(one).byteLength);
    this.#blocks.push(block);
    return this.#agentLengths.length < this.#agents.length;
  }

  /** Encodes the rest, and returns the snapshot's data in pieces. Works once, because the encoder keeps no copy. */
  takePieces(): Uint8Array[] {
    this.encodeAgents(this.#agents.length);
    const lengths: Lengths = {
      agents: this.#agentLengths,
      kv: this.#kv.map(([key, { index, value }]) => [key, index, value.byteLength]),
    };
    const head = toBytes(`${this.#head.slice(0, -1)},${JSON.stringify(lengths).slice(1)}`);
    const length = new Uint8Array(lengthBytes);
    new DataView(length.buffer).setUint32(0, head.byteLength);
    return [length, head, ...this.#blocks.splice(0), ...this.#kv.map(([, { value }]) => value)];
  }
}

/** Encodes the whole state at once. */
export const encodeState = (state: ClusterState): Uint8Array => joined(new StateEncoder(state).takePieces());

/** Replaces the content of a state by what `encodeState` encoded. Throws on other bytes. */
export function loadState(state: ClusterState, bytes: Uint8Array): void {
  const headBytes = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(0);
  const head = fromJson(fromBytes(bytes.subarray(lengthBytes, lengthBytes + headBytes))) as Head & Lengths;
  state.index = head.index;
  state.skipped = head.skipped ?? 0;
  state.restore = head.restore;
  state.placementCount = head.turn;
  state.placedIndex = head.placedIndex;
  fill(state.plannedMoves, head.planned);
  state.sessions.load(head.sessions);
  fill(state.members, head.members);
  state.admissions.load(head.admissions);
  fill(state.deletedAgents, head.ending);
  fill(state.types, head.types);
  fill(state.groups, head.groups ?? []);
  fill(
    state.requests,
    head.requests.map(([request, agents, contentHash]) => [request, { agents, contentHash }]),
  );
  fill(state.voters, head.voters);
  state.voterNote = head.voterNote;
  state.rebalance = head.rebalance;
  state.backups = head.backups;
  state.timeouts = head.timeouts;
  state.audit.load(head.audit);
  state.trail.load(head.trail, head.index);
  state.logVersion = head.logVersion ?? 1;
  state.webhook.load(head.webhook);
  state.registrants.load(head.registrants);
  state.sites.load(head.sites);
  state.home.load(head.home);
  state.siteMoves.load(head.siteMoves);
  state.gateway.load(head.gateway);
  state.keys = head.keys ?? noKeys;
  state.names.forget();
  fill(state.accounts, head.accounts ?? []);
  fill(state.tokens, head.tokens ?? []);
  let at = lengthBytes + headBytes;
  const next = (length: number): Uint8Array => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  const agents = head.agents.map((length) => JSON.parse(fromBytes(next(length))) as AgentRecord);
  fill(
    state.agents,
    agents.map((agent) => [agent.id, agent]),
  );
  state.reservations.load(agents);
  const records = head.kv.map(([key, index, length]): [string, KvRecord] => [
    key,
    { value: next(length).slice(), index },
  ]);
  fill(state.kv, records);
  state.kvBytes = records.reduce((sum, [key, { value }]) => sum + key.length + value.byteLength, 0);
}

function fill<V>(map: Map<string, V>, entries: readonly [string, V][]): void {
  map.clear();
  for (const [key, value] of entries) map.set(key, value);
}
