import type { Configuration } from '../../consensus/configuration.ts';
import { type Entry, Raft, type RaftMessage, type Snapshot } from '../../consensus/raft.ts';
import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event, EventOf, EventType } from '../../node/kernel/interface/event.ts';
import { Outbox } from '../../node/kernel/interface/outbox.ts';
import { LogRecords, readLog } from '../../node/kernel/log/log-records.ts';
import { Proposals } from '../../node/kernel/log/proposals.ts';
import { keys, writeEntry, writeJson } from '../../node/kernel/log/records.ts';
import type { ErrorBody, ErrorCode } from '../../node/kernel/model/errors.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { briefText } from '../../node/kernel/wire/pools.ts';
import { fromBytes } from '../../node/lib/text.ts';
import type { Instant, NodeInit } from '../../node/node.ts';
import type { SimNode } from '../world/host.ts';
import { type Done, Machine, parseCommand } from './machine.ts';
import type { ConsensusSettings } from './plan.ts';

/** One in this many entries is treated as if a client at a follower waited for it. */
const awaitedEvery = 3;
const cluster = 'consensus';
/** Time between two attempts to connect to a peer, in ms, as in production. */
const redialMs = 700;
const outputsMax = 10_000;

/** The operations that a node of consensus alone supports, by the agent name of the task that requests them. */
export const targets = { log: 'log', read: 'read', members: 'members', leader: 'leader' } as const;

interface Asked {
  request: string;
  task: string;
  target: string;
}

type Handlers = { [K in EventType]: (event: EventOf<K>) => void };

/**
 * A node of the simulated world that runs consensus alone. It drives `Raft` as the production node does, with the
 * same records and messages in the same order, and without any other part of the node. Requests come as a `task`,
 * whose agent name selects the operation: append a command, read, change the members, or transfer leadership.
 */
export class ConsensusNode implements SimNode {
  readonly #id: NodeId;
  readonly #founders: readonly NodeId[];
  readonly #settings: ConsensusSettings;
  readonly #out = new Outbox();
  readonly #raft: Raft;
  readonly #records: LogRecords;
  readonly #machine: Machine;
  readonly #connectedNodes = new Set<NodeId>();
  readonly #proposals = new Proposals<Asked>();
  readonly #reads = new Map<number, Asked>();
  /** The peers according to the last configuration that was looked at, and whether one of them is not connected. */
  #lastPeers: { configuration: Configuration | undefined; peers: readonly NodeId[]; lacksOne: boolean } = {
    configuration: undefined,
    peers: [],
    lacksOne: false,
  };
  #proposedTerm = 0;
  #nowMs: number;
  #dialAtMs = Number.NEGATIVE_INFINITY;
  #wakeAtMs = Number.POSITIVE_INFINITY;

  /** Each of the `founders` starts as a voter. A node that is added later starts with an empty log. */
  constructor({ id, records, random, at }: NodeInit, founders: readonly NodeId[], settings: ConsensusSettings) {
    const stored = readLog(records);
    const isNew = !records.has(keys.hardState) && founders.includes(id);
    const entries = isNew ? Raft.bootstrapEntries({ voters: founders, learners: [] }) : stored.entries;
    const hardState = isNew ? { term: 1, vote: '' } : stored.hardState;
    this.#id = id;
    this.#founders = founders;
    this.#settings = settings;
    this.#nowMs = at.nowMs;
    this.#out.cluster = cluster;
    this.#records = new LogRecords(stored);
    this.#machine = new Machine(settings.sessions);
    if (isNew) this.#out.persist([writeJson(keys.hardState, hardState), ...entries.map(writeEntry)]);
    const { base, snapshot, committed } = stored;
    if (snapshot !== undefined) this.#restore(snapshot);
    const { options } = settings;
    this.#raft = new Raft({ id, hardState, entries, base, snapshot, committed, options, random, nowMs: at.nowMs });
  }

  handle(event: Event, { nowMs }: Instant): Effect[] {
    this.#nowMs = nowMs;
    (this.#on[event.type] as (event: Event) => void)(event);
    if (this.#raft.deadlineMs() <= nowMs) this.#raft.tick(nowMs);
    if (this.#dialAtMs <= nowMs) this.#dial();
    this.#flush();
    this.#askToWake();
    return this.#out.take();
  }

  readonly #on: Handlers = {
    rowsWritten: () => {},
    wake: () => {
      this.#wakeAtMs = Number.POSITIVE_INFINITY;
    },
    connected: ({ node }) => {
      this.#connectedNodes.add(node);
      this.#lastPeers.configuration = undefined;
      this.#raft.peerConnected(node, this.#nowMs);
    },
    disconnected: ({ node }) => {
      this.#connectedNodes.delete(node);
      this.#lastPeers.configuration = undefined;
      this.#raft.peerLost(node, this.#nowMs);
      this.#dialAtMs = this.#nowMs;
    },
    // Raft itself ignores messages that it does not know.
    message: ({ from, message }) => this.#raft.receive(from, message as RaftMessage, this.#nowMs),
    persisted: ({ id }) => this.#out.persisted(id),
    request: (event) => this.#ask(event),
    stop: () => this.#out.push({ type: 'exit', code: 0, reason: 'it was asked to stop' }),
    dialFailed: () => {},
    gossip: () => {},
    load: () => {},
    stateChunk: () => {},
    keysKept: () => {},
    linkOpened: () => {},
    linkAccepted: () => {},
    linkFrame: () => {},
    linkClosed: () => {},
    agentStarted: () => {},
    taskRan: () => {},
    storeCall: () => {},
    tasksReturned: () => {},
    taskProgress: () => {},
    agentFailed: () => {},
    seen: () => {},
    networksAllowed: () => {},
    agentQueried: () => {},
    callServed: () => {},
    registrantProbed: () => {},
    agentPrepared: () => {},
    agentPrinted: () => {},
  };

  #ask({ request, operation }: EventOf<'request'>): void {
    if (operation.type !== 'task') {
      return this.#refuse(request, 'bodyMalformed', { reason: `consensus alone knows no ${operation.type}` });
    }
    const { agent: target, task, payload } = operation;
    const command = { request, task, target };
    if (target === targets.read) this.#read(command);
    else if (target === targets.leader) {
      const began = this.#raft.transferLeadership(fromBytes(payload), this.#nowMs);
      this.#answer(command, began ? 1 : 0);
    } else this.#propose(command, payload);
  }

  #propose(request: Asked, payload: Uint8Array): void {
    const isToLog = request.target === targets.log && this.#raft.role === 'leader';
    const command = isToLog ? parseCommand(fromBytes(payload)) : undefined;
    const put = command?.do === 'put' ? command : undefined;
    if (put !== undefined && this.#proposals.join(this.#raft.term, request, put)) return;
    const outcome =
      request.target === targets.members
        ? this.#raft.changeConfiguration(JSON.parse(fromBytes(payload)) as Configuration, this.#nowMs)
        : this.#raft.propose(payload, this.#nowMs);
    if (outcome.ok) {
      this.#proposedTerm = outcome.term;
      this.#proposals.add(outcome, request, put);
    } else if (outcome.reason === 'notLeader') {
      this.#refuse(request.request, 'notLeader', { leader: this.#raft.leader });
    } else {
      this.#refuse(request.request, 'backlogFull');
    }
  }

  #read(request: Asked): void {
    const read = this.#raft.read(this.#nowMs);
    if (read.ok) this.#reads.set(read.id, request);
    else this.#refuse(request.request, 'notLeader', { leader: this.#raft.leader });
  }

  #answer({ request, task, target }: Asked, value: number): void {
    this.#out.reply(request, { ok: true, result: { agent: target, task, value: briefText(String(value)) } });
  }

  /** Answers with an error. Creating a real one would cost more than the rest of the request, because of its stack. */
  #refuse(request: string, code: ErrorCode, details: ErrorBody['details'] = {}): void {
    this.#out.reply(request, { ok: false, error: { code, message: code, details } });
  }

  /** All other nodes that this node knows. */
  #peers(): { peers: readonly NodeId[]; lacksOne: boolean } {
    const configuration = this.#raft.configuration();
    if (configuration !== this.#lastPeers.configuration) this.#findPeers(configuration);
    return this.#lastPeers;
  }

  #findPeers(configuration: Configuration): void {
    const all = new Set([...this.#founders, ...configuration.voters, ...configuration.learners]);
    all.delete(this.#id);
    const peers = [...all];
    this.#lastPeers = { configuration, peers, lacksOne: peers.some((node) => !this.#connectedNodes.has(node)) };
  }

  #dial(): void {
    this.#dialAtMs = this.#nowMs + redialMs;
    for (const node of this.#peers().peers) {
      if (!this.#connectedNodes.has(node)) this.#out.push({ type: 'dial', node, addresses: [] });
    }
  }

  /** Carries out the outputs of Raft in their order until there are none left. */
  #flush(): void {
    for (let outputs = 0; outputs < outputsMax; outputs++) {
      const { early, persist, late, installed, committed, reads, readsLost, more } = this.#raft.takeOutput();
      const count = early.length + late.length + committed.length + reads.length + readsLost.length;
      if (count === 0 && persist === undefined && installed === undefined && !more) break;
      for (const { to, message } of early) this.#out.sendUrgent(to, message);
      if (persist !== undefined) {
        this.#out.persist(this.#records.writes(persist), () => this.#raft.durable(persist, this.#nowMs));
      }
      for (const { to, message } of late) this.#out.send(to, message);
      if (installed !== undefined) this.#restore(installed);
      for (const entry of committed) this.#apply(entry);
      for (const { id } of reads) this.#endRead(id, true);
      for (const id of readsLost) this.#endRead(id, false);
      // Messages and writes change nothing in Raft, so no output follows from them.
      if (committed.length + reads.length + readsLost.length === 0 && installed === undefined && !more) break;
      if (!more) this.#compactIfLong();
    }
    if (this.#proposals.size === 0) return;
    if (this.#raft.role !== 'leader' || this.#raft.term !== this.#proposedTerm) this.#loseProposals();
  }

  #compactIfLong(): void {
    const { compactEntries, keptEntries } = this.#settings;
    if (this.#machine.index - this.#raft.snapshotIndex < compactEntries) return;
    this.#raft.compact(this.#machine.encode(), keptEntries);
  }

  #restore({ index, data }: Snapshot): void {
    // A checker compares the hash; data that cannot be read has none.
    const details = { index, hash: this.#machine.load(data) ? this.#machine.hash : Number.NaN };
    this.#out.report({ index: 0, atMs: 0, kind: 'restored', text: 'a snapshot', details });
  }

  #endRead(id: number, isLeader: boolean): void {
    const read = this.#reads.get(id);
    this.#reads.delete(id);
    if (read === undefined) return;
    if (isLeader) this.#answer(read, this.#machine.index);
    else this.#refuse(read.request, 'notLeader', { leader: this.#raft.leader });
  }

  #apply(entry: Entry): void {
    const done = this.#machine.apply(entry);
    const { kind, text, details } = done;
    this.#out.report({ index: entry.index, atMs: 0, kind, text, details });
    // In production, hosts wait for some decisions, and the leader announces these as committed at once.
    if (entry.index % awaitedEvery === 0) this.#raft.hurryCommitIndex();
    const proposal = this.#proposals.take(entry.index);
    if (proposal === undefined) return;
    for (const request of proposal.waiters)
      this.#answerProposal(request, entry.term === proposal.term ? done : undefined);
  }

  /**
   * Answers the client. `done` is undefined when another leader's entry took this index, so the proposal had no
   * effect here.
   */
  #answerProposal(request: Asked, done: Done | undefined): void {
    if (done === undefined) this.#refuse(request.request, 'leaderUnknown');
    else if (done.kind === 'expired') this.#refuse(request.request, 'commandInvalid');
    else this.#answer(request, done.index);
  }

  /** Answers all pending proposals with an error. Whether they take effect depends on the next leader's log. */
  #loseProposals(): void {
    for (const { request } of this.#proposals.abandon()) this.#refuse(request, 'leaderUnknown');
  }

  #askToWake(): void {
    const dialAtMs = this.#peers().lacksOne ? this.#dialAtMs : Number.POSITIVE_INFINITY;
    const atMs = Math.min(this.#raft.deadlineMs(), dialAtMs);
    // Each heartbeat moves the deadline: an earlier timer stays, and then asks for the next one.
    if (atMs >= this.#wakeAtMs) return;
    this.#wakeAtMs = atMs;
    this.#out.push({ type: 'wakeAt', atMs });
  }
}
