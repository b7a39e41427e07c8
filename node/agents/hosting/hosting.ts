import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Load, MessageOf, NodeId, ReplicasOfAgent } from '../../kernel/wire/message.ts';
import { toBytes } from '../../lib/text.ts';
import { isLeftover, isSuperseded, restoredAtIndexOf } from '../model/agent-loss.ts';
import { moveOfOrigin } from '../model/federation.ts';
import { printedLines } from '../model/inspection.ts';
import { isNamesake } from '../model/restored-agent.ts';
import { agentsIn } from '../model/task.ts';
import { pauseInputs, whyPaused } from '../registry/availability.ts';
import { sealingOf } from '../registry/recovery.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import { type QueuedTask, refusalOf } from '../tasks/task-queue.ts';
import { type InstanceEvents, workOf } from './assignment.ts';
import { agentWindingDown } from './handover.ts';
import { Instance } from './instance.ts';
import { Preparations, ThreadReserve } from './preparations.ts';
import { ReplicaCollector, ReplicaReports, replicasOf } from './replica-reports.ts';
import { SweepHold } from './sweep-hold.ts';

/** Callbacks of the agents that run on this node, or are about to move here. */
export interface HostingEvents extends InstanceEvents {
  /** Reports to the leader which steps the replicas of the agents on this node have. */
  report(report: MessageOf<'holdersReport'>): void;
  /** Tells the host of an agent that will move here whether this node is prepared. */
  ready(host: NodeId, outcome: MessageOf<'prepared'>): void;
  /**
   * The last index of this node's log. The cluster state may be older: a node learns from a leader what is committed.
   */
  lastIndex(): number;
}

const sweptPerTickMax = 1_024;
/** Size of the rows that a node scrubs in one turn, and what the smallest range counts as. */
const scrubbedBytesMax = 256 * 1024;
const scrubbedBytesMin = 8 * 1024;

interface Early {
  agent: string;
  task: QueuedTask;
  untilMs: number;
}

/** Runs the agents that the log assigns to this boot of this node. */
export class Hosting {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #replicaStore: ReplicaStore;
  readonly #events: HostingEvents;
  readonly #preparations: Preparations;
  readonly #leftovers: Leftovers;
  readonly #former: ReplicaCollector;
  readonly #senders: MessageSenders;
  readonly #reserve: ThreadReserve;
  readonly #sweepHold: SweepHold;
  readonly reports: ReplicaReports;
  /** The latest output of the agents. It outlasts their instances, since it often tells why these have ended. */
  readonly output = printedLines();
  /** By name, the creation index of the agent whose output is kept. A later agent of that name has another index. */
  readonly #outputCreated = new Map<string, number>();
  readonly #instances = new Map<string, Instance>();
  /**
   * Tasks that arrived before the log entry that places their agent here. Their number, bytes and waiting time are
   * limited.
   */
  #early: Early[] = [];
  #scrubMs = 0;
  /** The parts of the state by which all instances were last paused or resumed. Each is replaced when it changes. */
  #pauseInputs: readonly unknown[] = [];

  constructor(context: Context, state: ClusterState, replicaStore: ReplicaStore, events: HostingEvents) {
    this.#context = context;
    this.#state = state;
    this.#replicaStore = replicaStore;
    this.#events = events;
    this.reports = new ReplicaReports(context, () => this.own(), events, state.members);
    this.#leftovers = new Leftovers(context, replicaStore);
    this.#senders = new MessageSenders(context, state);
    this.#sweepHold = new SweepHold(context, state);
    this.#reserve = new ThreadReserve(context, state);
    this.#former = new ReplicaCollector(context, state, replicaStore, () => events.lastIndex());
    this.#preparations = new Preparations(context, state, (host, outcome) => events.ready(host, outcome));
  }

  get(agent: string): Instance | undefined {
    return this.#instances.get(agent);
  }

  #agents(): string[] {
    return [...this.own().map(({ name }) => name), ...this.#preparations.agents()];
  }

  get size(): number {
    return this.#instances.size;
  }

  /** The part of this node's load that is counted, not measured. */
  load(): Pick<Load, 'agents' | 'queueDepth' | 'replicaBytesMax'> {
    let queueDepth = 0;
    for (const instance of this.#instances.values()) queueDepth += instance.queueDepth;
    return { agents: this.size, queueDepth, replicaBytesMax: this.#replicaStore.replicaBytesMax };
  }

  /** Starts, continues or ends the agent's instance after a log entry about the agent. */
  onDecided(id: string): void {
    const agent = this.#state.agents.get(id);
    const before = this.#instances.get(id);
    // A snapshot can skip the deletion between two agents of one name. The second must not get the replies of the first.
    if (before !== undefined && before.assignment.created !== agent?.created) this.#end(before);
    const instance = this.#instances.get(id);
    const epoch = this.#epochHere(agent);
    this.#preparations.onDecided(id);
    this.#leftovers.onDecided(id, agent);
    this.#dropStaleOutput(id, agent);
    if (agent === undefined || epoch === undefined) {
      if (instance !== undefined) this.#end(instance);
      return;
    }
    if (instance?.assignment.epoch !== epoch) this.#begin(agent, instance);
    this.#followPause(this.#instances.get(id));
    this.#instances.get(id)?.onSealedFor(agent.sealedFor);
    this.#instances.get(id)?.closure.follow(this.#state.closedAgents.get(id));
    this.#instances.get(id)?.runner.onCrashLoop(agent.crashLoop !== undefined);
    if (agent.active?.epoch !== epoch) return;
    this.#activate(this.#instances.get(id));
    this.#instances.get(id)?.onMigration(agent.migration);
    if (agent.upgrade?.settled === false) return;
    this.#instances.get(id)?.onUpgradeSettled();
  }

  /** Does the work of `onDecided` for all agents that concern this node, without going through those of the cluster. */
  onSnapshotInstalled(): void {
    const { agents, reservations } = this.#state;
    const { self } = this.#context;
    // The target of a move has a reservation.
    const assigned = [agents.idsOn(self), reservations.on(self).agentIds];
    const known = agents.named(...assigned, this.#agents(), this.#replicaStore.agents(), this.output.keys());
    const ids = [...known.map((agent) => agent.id), ...this.#agents(), ...this.#outputCreated.keys()];
    // An agent that starts may need the port of one that has left.
    const left = this.own().filter(({ name }) => this.#epochHere(agents.get(name)) === undefined);
    for (const id of new Set([...left.map(({ name }) => name), ...ids])) this.onDecided(id);
  }

  /** Drops the output of an agent that has left or was deleted. A preempted agent has output without an instance. */
  #dropStaleOutput(id: string, agent: AgentRecord | undefined): void {
    const created = this.#isHereOrComing(agent) ? agent?.created : undefined;
    if (created === undefined || created !== this.#outputCreated.get(id)) this.output.delete(id);
    if (created === undefined) this.#outputCreated.delete(id);
    else this.#outputCreated.set(id, created);
  }

  #isHereOrComing(agent: AgentRecord | undefined): boolean {
    const { self } = this.#context;
    return agent?.placement?.host === self || agent?.migration?.target === self;
  }

  /** The epoch in which this boot of the node has to run the agent; undefined when it has not. */
  #epochHere(agent: AgentRecord | undefined): number | undefined {
    const placement = agent?.placement;
    if (agent === undefined || isSuperseded(agent) || agent.gaveWay !== undefined) return undefined;
    if (placement?.host !== this.#context.self || placement.boot !== this.#context.boot) return undefined;
    return placement.lost === undefined ? placement.epoch : undefined;
  }

  /** Whether this node has applied the log up to that index, and runs no epoch of the agent that the entry ended. */
  hasLeft({ agent, index }: MessageOf<'fenceAsk'>): boolean {
    const { epoch = index } = this.#instances.get(agent)?.assignment ?? {};
    return this.#state.index >= index && epoch >= index;
  }

  #begin(agent: AgentRecord, before: Instance | undefined): void {
    const { placement, active } = agent;
    const work = workOf(this.#state, agent);
    if (placement === undefined || work === undefined) return;
    // An epoch that is already active is not sealed again: this boot of the node has no instance of it.
    if (active !== undefined && active.epoch >= placement.epoch) return;
    const assignment = {
      ...work,
      partition: agent.partition,
      restoredAtIndex: restoredAtIndexOf(agent),
      arrivedBy: moveOfOrigin(agent.origin?.id),
      epoch: placement.epoch,
      holders: placement.holders,
      learners: placement.learners,
      previousReplicas: active?.holders,
      givenUpReplicas: (agent.loss?.index ?? 0) > (active?.epoch ?? 0) ? agent.loss?.givenUp : undefined,
      loss: agent.loss,
      sealing: sealingOf(agent),
      planned: agent.migration?.epoch === placement.epoch,
      isWatched: agent.upgrade?.settled === false,
    };
    // The old instance must not bring back a state whose loss an operator accepted.
    const isLost = before !== undefined && (agent.loss?.index ?? 0) > before.assignment.epoch;
    if (before !== undefined && !isLost && before.changeReplicas(assignment)) return;
    const tasks = before === undefined ? [] : this.#stop(before);
    const instance = new Instance(this.#context, this.#replicaStore, assignment, this.#events);
    this.#instances.set(agent.id, instance);
    this.#followPause(instance);
    instance.onSealedFor(agent.sealedFor);
    instance.closure.follow(this.#state.closedAgents.get(agent.id));
    for (const task of tasks) instance.submit(task);
    this.#submitEarly(instance);
    instance.begin();
  }

  #followPause(instance: Instance | undefined): void {
    const agent = instance && this.#state.agents.get(instance.name);
    if (agent !== undefined) instance?.onPaused(whyPaused(this.#state, agent) !== undefined);
  }

  /** The entries that resume a cluster or put a secret name no agents, since there may be a million. */
  #followPauses(): void {
    const inputs = pauseInputs(this.#state);
    if (inputs.every((input, at) => input === this.#pauseInputs[at])) return;
    this.#pauseInputs = inputs;
    for (const instance of this.own()) this.#followPause(instance);
  }

  /** Adds the instance of a branch. */
  host(instance: Instance): void {
    this.#instances.set(instance.name, instance);
  }

  /** Removes and ends an instance that `host` added. */
  release(instance: Instance): void {
    if (this.#instances.get(instance.name) === instance) {
      this.#instances.delete(instance.name);
      this.output.delete(instance.name);
    }
    instance.depose();
  }

  /** The agents that the log assigns to this node, without branches. */
  own(): Instance[] {
    return [...this.#instances.values()].filter(({ assignment }) => assignment.branch === undefined);
  }

  /** Repeats the steps and reads that a replica has not answered, since they may have been lost with a connection. */
  repeatTo(node: NodeId): void {
    for (const instance of this.#instances.values()) instance.repeatTo(node);
  }

  onLeaderReady(): void {
    for (const instance of this.own()) instance.onLeaderReady();
  }

  #stop(instance: Instance): QueuedTask[] {
    this.#instances.delete(instance.name);
    return instance.end();
  }

  #end(instance: Instance): void {
    const { agent } = instance.assignment;
    // These tasks may have run without being answered, so their outcome is unknown.
    for (const task of this.#stop(instance)) this.#refuse(agent, task, 'outcomeUnknown');
  }

  /** Passes a task to the agent's instance. Without an instance, the task waits for at most `retryIntervalMs`. */
  submit(agent: string, task: QueuedTask): void {
    const { nowMs, settings, queuedBytes } = this.#context;
    const instance = this.#instances.get(agent);
    if (instance !== undefined) this.#pass(instance, task);
    else if (this.#early.length >= settings.agentQueueMax || !queuedBytes.hasCapacity(agent, task.payload.byteLength)) {
      this.#events.answer(task, refusalOf(task, agent));
    } else {
      queuedBytes.add(agent, task.payload.byteLength);
      this.#early.push({ agent, task, untilMs: nowMs + settings.retryIntervalMs });
    }
  }

  /** Removes the matching early tasks from the queue and returns them. */
  #takeEarly(isMeant: (early: Early) => boolean): Early[] {
    const taken = this.#early.filter(isMeant);
    if (taken.length > 0) this.#early = this.#early.filter((early) => !isMeant(early));
    for (const { agent, task } of taken) this.#context.queuedBytes.add(agent, -task.payload.byteLength);
    return taken;
  }

  #submitEarly(instance: Instance): void {
    const { agent } = instance.assignment;
    for (const { task } of this.#takeEarly((early) => early.agent === agent)) this.#pass(instance, task);
  }

  /** Only the sender's node can tell whether a message for another agent of this name is late, or this node's log is. */
  #pass(instance: Instance, task: QueuedTask): void {
    const record = task.created === undefined ? undefined : this.#state.agents.get(instance.name);
    if (record === undefined || !isNamesake(record, task.created ?? 0)) instance.submit(task);
    else this.#events.answer(task, refusalOf(task, instance.name));
  }

  #refuse(agent: string, task: QueuedTask, ofDeleted = 'agentUnknown'): void {
    const refusal = this.#state.agents.has(agent) ? 'agentNotReady' : ofDeleted;
    this.#events.answer(task, { task: task.task, agent, ok: false, value: new Uint8Array(0), refusal });
  }

  /** The leader reports that the epoch is active in the log. */
  onActivated(agent: string, epoch: number): void {
    this.#activate(this.#in(agent, epoch));
  }

  #activate(instance: Instance | undefined): void {
    if (instance === undefined || instance.isActive) return;
    instance.onActive();
    this.reports.hurry();
  }

  /** The state of an agent's replicas, as its instance here knows it. */
  replicasOf(agent: string): ReplicasOfAgent | undefined {
    const instance = this.#instances.get(agent);
    return instance && replicasOf(instance);
  }

  /** How much of an agent's state the target of its move has; undefined when this node does not know. */
  handedOver(agent: string): ReturnType<Instance['handover']['progress']> {
    return this.#instances.get(agent)?.handover.progress();
  }

  /** A runner was prepared on this node, the target of a move. The agent's host is told. */
  onPrepared(event: EventOf<'agentPrepared'>): void {
    this.#preparations.onPrepared(event);
  }

  /** Lets the flow agents finish their model calls, since this node stops. Returns true while one has some open. */
  windDown(deadlineMs: number): boolean {
    const instances = this.own();
    for (const { windDown } of instances) windDown.want(deadlineMs);
    return instances.some(({ windDown }) => windDown.isWaiting);
  }

  /** Returns false if the answer is not for a wind-down, but for a user's query. */
  onQueried({ request }: EventOf<'agentQueried'>): boolean {
    const agent = agentWindingDown(request);
    if (agent === undefined) return false;
    const instance = this.#instances.get(agent);
    instance?.windDown.onAnswered(request);
    if (instance?.isActive) instance.handover.look();
    return true;
  }

  onStarted({ agent, epoch, state, rows }: EventOf<'agentStarted'>): void {
    this.#by(agent, epoch)?.onStarted(state, rows);
  }

  onStoreCall({ agent, epoch, task, call }: EventOf<'storeCall'>): void {
    this.#by(agent, epoch)?.onStoreCall(task, call);
  }

  onChunk({ agent, epoch, bytes }: EventOf<'stateChunk'>): void {
    this.#by(agent, epoch)?.onChunk(bytes);
  }

  onRan({ agent, epoch, task, ok, value, state: update, outputs, rows, trace }: EventOf<'taskRan'>): void {
    this.#by(agent, epoch)?.onRan({ task, ok, value, update, outputs, rows, trace });
  }

  onReturned({ agent, epoch, tasks, cause }: EventOf<'tasksReturned'>): void {
    this.#by(agent, epoch)?.onReturned(tasks, cause);
  }

  onProgress({ agent, epoch, task, value }: EventOf<'taskProgress'>): void {
    this.#by(agent, epoch)?.onProgress(task, value);
  }

  onPrinted({ agent, atMs, line }: EventOf<'agentPrinted'>): void {
    // Code that was stopped may still print, and its lines must not be taken for those of a later agent of that name.
    if (!this.#instances.has(agent) && !this.#isHereOrComing(this.#state.agents.get(agent))) return;
    this.output.add(agent, { atMs, text: toBytes(line) });
  }

  onFailed({ agent, epoch, reason, innocent, atRest }: EventOf<'agentFailed'>): void {
    this.#by(agent, epoch)?.onFailed(reason, innocent, atRest);
  }

  /** The instance whose running code was started in that epoch or an earlier one. */
  #by(agent: string, epoch: number): Instance | undefined {
    const instance = this.#instances.get(agent);
    return instance?.runner.isOf(epoch) ? instance : undefined;
  }

  #in(agent: string, epoch: number): Instance | undefined {
    const instance = this.#instances.get(agent);
    return instance?.assignment.epoch === epoch ? instance : undefined;
  }

  /** Answers the tasks that may be answered now. Call this when the result of `mayAcknowledge` may have changed. */
  acknowledge(): void {
    for (const instance of this.#instances.values()) instance.acknowledge();
  }

  /** Sweeps and scrubs read rows that no task asks for, so all agents of the node share a budget for them. */
  #tidy(): void {
    const { nowMs, settings } = this.#context;
    let rows = sweptPerTickMax;
    this.#sweepHold.tick();
    for (const instance of this.#instances.values())
      if (rows > 0 && !this.#sweepHold.holds(instance.assignment)) rows -= instance.sweep(rows);
    if (nowMs < this.#scrubMs) return;
    this.#scrubMs = nowMs + settings.holderRetryMs;
    const due = this.#instances
      .values()
      .map(({ replication }) => replication.scrub)
      .filter((scrub) => scrub !== undefined)
      .filter(({ dueMs }) => dueMs <= nowMs);
    let left = scrubbedBytesMax;
    // The one that has waited longest comes first, or those that were placed early would starve the others.
    for (const scrub of due.toArray().sort((a, b) => a.dueMs - b.dueMs)) {
      for (let bytes; left > 0 && (bytes = scrub.next()) !== undefined;) left -= Math.max(bytes, scrubbedBytesMin);
    }
  }

  tick(): void {
    const { nowMs } = this.#context;
    // The task is not refused with `agentUnknown`, since this node's log may be behind. Only the node that asked can
    // tell from its own log that the agent does not exist.
    for (const { agent, task } of this.#takeEarly(({ untilMs }) => nowMs >= untilMs)) {
      this.#events.answer(task, refusalOf(task, agent));
    }
    this.#followPauses();
    for (const instance of this.#instances.values()) instance.tick();
    this.#tidy();
    this.#replicaStore.tick();
    this.#former.tick();
    this.#senders.tick(() => this.own());
    this.reports.tick();
    this.#preparations.tick();
    this.#reserve.tick();
  }
}

/** Passes the events of the runners to the instances that they concern. */
export const runnerEvents = (hosting: () => Hosting) => ({
  stateChunk: (event: EventOf<'stateChunk'>) => hosting().onChunk(event),
  agentStarted: (event: EventOf<'agentStarted'>) => hosting().onStarted(event),
  storeCall: (event: EventOf<'storeCall'>) => hosting().onStoreCall(event),
  taskRan: (event: EventOf<'taskRan'>) => hosting().onRan(event),
  tasksReturned: (event: EventOf<'tasksReturned'>) => hosting().onReturned(event),
  taskProgress: (event: EventOf<'taskProgress'>) => hosting().onProgress(event),
  agentPrinted: (event: EventOf<'agentPrinted'>) => hosting().onPrinted(event),
  agentFailed: (event: EventOf<'agentFailed'>) => hosting().onFailed(event),
  agentPrepared: (event: EventOf<'agentPrepared'>) => hosting().onPrepared(event),
});

/**
 * Reports a replica on this node that is newer than the step from which an operator let the agent continue while this
 * node was missing. The replica is retained until a later epoch places one on this node, which overwrites it.
 */
class Leftovers {
  readonly #context: Context;
  readonly #replicaStore: ReplicaStore;
  readonly #reportedIndexes = new Map<string, number>();

  constructor(context: Context, replicaStore: ReplicaStore) {
    this.#context = context;
    this.#replicaStore = replicaStore;
  }

  /** Checks the replica after a log entry about the agent. */
  onDecided(id: string, agent: AgentRecord | undefined): void {
    if (agent?.loss === undefined) {
      this.#reportedIndexes.delete(id);
      return;
    }
    const { index, epoch, sequence } = agent.loss;
    if (this.#reportedIndexes.get(id) === index) return;
    this.#reportedIndexes.set(id, index);
    const replica = this.#replicaStore.get(id);
    const kept = replica?.tip;
    if (kept === undefined || !isLeftover(agent.loss, kept)) return;
    const text =
      `this node has step ${kept.sequence} of epoch ${kept.epoch} of ${id}. An operator accepted a loss, and the agent continued from step ` +
      `${sequence} of epoch ${epoch}, so the step here is ignored`;
    const details = { agent: id, epoch: kept.epoch, sequence: kept.sequence, bytes: replica?.bytes };
    reportLocally(this.#context, 'agentLeftover', text, { ...details, wentOnFrom: { epoch, sequence } });
  }
}

/** The most senders that an agent forgets at a time; each takes one step. */
const forgottenAtOnce = 8;

/**
 * Lets the agents on this node forget message senders that were deleted. A sender is forgotten only after
 * `sendersGoneMs`, when every copy of its messages that may still arrive has expired.
 */
export class MessageSenders {
  readonly #context: Context;
  readonly #state: Pick<ClusterState, 'agents' | 'index' | 'federation'>;
  /** When this node first noticed that a sender is gone. */
  #goneMs = new Map<string, number>();
  #lookMs = 0;

  constructor(context: Context, state: Pick<ClusterState, 'agents' | 'index' | 'federation'>) {
    this.#context = context;
    this.#state = state;
  }

  tick(instances: () => readonly Pick<Instance, 'name' | 'isActive' | 'senders' | 'forgetSender'>[]): void {
    const { nowMs, settings } = this.#context;
    if (nowMs < this.#lookMs) return;
    this.#lookMs = nowMs + settings.sendersGoneMs / 8;
    const before = this.#goneMs;
    this.#goneMs = new Map();
    for (const instance of instances()) {
      // The senders of a guest may be in its own cluster, where this log does not see them.
      if (!instance.isActive || this.#state.federation.guests.has(instance.name)) continue;
      let forgotten = 0;
      for (const sender of instance.senders()) {
        if (!this.#isGone(sender)) continue;
        const sinceMs = before.get(sender) ?? nowMs;
        this.#goneMs.set(sender, sinceMs);
        if (nowMs - sinceMs < settings.sendersGoneMs || forgotten === forgottenAtOnce) continue;
        forgotten += 1;
        instance.forgetSender(sender);
      }
    }
  }

  /**
   * Whether the log says that the sender was deleted. A sender whose creation this node has not applied yet is not
   * gone.
   */
  #isGone(sender: string): boolean {
    const { agents, created } = agentsIn(sender);
    if (this.#state.index < created) return false;
    return agents.every((name) => {
      const agent = this.#state.agents.get(name);
      return agent?.created !== created && agent?.origin?.formerly.includes(created) !== true;
    });
  }
}
