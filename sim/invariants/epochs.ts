import { majorityOf } from '../../consensus/quorum.ts';
import { isBranch } from '../../node/agents/model/branch.ts';
import { compareSteps } from '../../node/agents/replication/step-log.ts';
import type { Effect, EffectOf, Report } from '../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { Message, NodeId, Position } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange, StoredReplica } from '../engine/replica-logs.ts';
import { type AcceptedLosses, totalIn } from '../world/oracle/accepted-losses.ts';
import { HostedEpochs, type Ledger } from '../world/oracle/ledger.ts';

const activeMax = 256;

/**
 * The promises of a replica only grow: its seal stays, and it gives up steps only for a host of a later epoch than theirs.
 * It releases the copy only after an epoch became active that took over this state, does not name the node as a
 * replica, and is covered by the node's seal. It forgets its seal only after the agent was deleted.
 */
export class SealedReplica implements Checker {
  readonly name = 'anytime-sealed-holder';
  readonly #heldSteps = new Map<string, StoredReplica>();
  readonly #ledger: Pick<Ledger, 'placement' | 'agents'>;
  readonly #isOlder: (node: NodeId) => boolean;
  /** For each agent, the latest epochs that the log called active. */
  readonly #active = new Map<string, number[]>();
  /**
   * Checks of released copies, which wait for the end of the run. One sync may cover several batches, and the node
   * reports the newly active epoch only after all of them.
   */
  #letGo: (() => void)[] = [];
  readonly #ofThisBatch: (() => void)[] = [];

  /** `isOlder`: whether an older copy has replaced the node's disk. */
  constructor(ledger: Pick<Ledger, 'placement' | 'agents'>, isOlder: (node: NodeId) => boolean) {
    this.#ledger = ledger;
    this.#isOlder = isOlder;
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    if (kind !== 'agentActive') return;
    const { agent, epoch } = details as unknown as { agent: string; epoch: number };
    const epochs = this.#active.get(agent) ?? [];
    if (!epochs.includes(epoch)) this.#active.set(agent, [...epochs, epoch].slice(-activeMax));
  }

  replicaChanged(node: NodeId, { agent, replica }: ReplicaChange): void {
    // The other members refuse such a node. Until it reaches one of them, it cannot know what it has forgotten.
    if (this.#isOlder(node)) return;
    const place = `${node} ${agent}`;
    const before = this.#heldSteps.get(place);
    if (replica === undefined) {
      this.#heldSteps.delete(place);
      if (before !== undefined) this.#ofThisBatch.push(() => this.#judgeRemoval(node, agent, before));
      return;
    }
    if (before !== undefined) this.#compare(node, agent, before, replica);
    this.#heldSteps.set(place, replica);
  }

  durable(): void {
    const ofThisBatch = this.#ofThisBatch.splice(0);
    this.finish();
    this.#letGo = ofThisBatch;
  }

  finish(): void {
    for (const judge of [...this.#letGo.splice(0), ...this.#ofThisBatch.splice(0)]) judge();
  }

  #compare(node: NodeId, agent: string, before: StoredReplica, now: StoredReplica): void {
    const fail = (why: string): never => {
      throw new Violation(this.name, `${node} keeps ${agent} at ${show(now)} after ${show(before)}: ${why}`);
    };
    if (now.sealedEpoch < before.sealedEpoch) fail('its seal was taken back');
    // The rows from which a branch begins have a sequence number, but no epoch yet.
    if (now.epoch === before.epoch && (now.sequence === before.sequence || now.epoch === 0)) return;
    if (now.epoch === 0) {
      this.#ofThisBatch.push(() => {
        if (!this.#isTakenOver(node, agent, before, now))
          fail('it let go of what no active epoch without it has taken over');
      });
      return;
    }
    if (compareSteps(now, before) > 0) return;
    // The seal follows the entries of its host in the same batch.
    this.#ofThisBatch.push(() => {
      if ((this.#heldSteps.get(`${node} ${agent}`)?.sealedEpoch ?? Infinity) <= before.epoch) fail('it went back');
    });
  }

  #judgeRemoval(node: NodeId, agent: string, before: StoredReplica): void {
    const createdAt = this.#ledger.agents.get(agent)?.createdAt;
    // The replicas of a replaced agent are sealed at the index that creates its successor.
    if (createdAt === undefined || createdAt >= before.sealedEpoch) return;
    throw new Violation(this.name, `${node} forgot ${show(before)}, though ${agent} was not deleted since`);
  }

  #isTakenOver(node: NodeId, agent: string, before: StoredReplica, now: StoredReplica): boolean {
    const hasTakenOver = (epoch: number): boolean =>
      epoch >= before.epoch &&
      epoch <= now.sealedEpoch &&
      this.#ledger.placement(agent, epoch)?.holders.includes(node) === false;
    return this.#active.get(agent)?.some(hasTakenOver) ?? false;
  }
}

const show = ({ sealedEpoch, epoch, sequence }: StoredReplica): string =>
  `step ${sequence} of epoch ${epoch}, sealed at ${sealedEpoch}`;

/**
 * An epoch continues the last active one, and never the unacknowledged steps of an earlier host. Clients notice
 * such a mistake only if the epoch that is passed over has acknowledged a task.
 */
export class EpochLineage implements Checker {
  readonly name = 'anytime-epoch-lineage';
  /** The first step of each epoch, as agent, epoch, sequence and checksum. */
  readonly #beginnings = new Set<string>();
  readonly #ledger: Pick<Ledger, 'agents'>;

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    const from = step?.entries[0]?.previous;
    if (step === undefined || from === undefined || from.epoch === step.epoch) return;
    this.#beginnings.add(`${agent} ${step.epoch} ${step.sequence} ${step.checksum}`);
    this.#judge(node, agent, step.epoch, from);
  }

  #judge(node: NodeId, agent: string, epoch: number, from: Position): void {
    const { active, placement, wentOnAt = 0 } = this.#ledger.agents.get(agent) ?? {};
    if (active === undefined || placement?.epoch !== epoch || from.epoch >= active.epoch) return;
    // A replica that lags gets the first step of the epoch later.
    if (active.epoch === epoch) return;
    // The active epoch began with the same rows.
    if (this.#beginnings.has(`${agent} ${active.epoch} ${from.sequence} ${from.checksum}`)) return;
    // An operator has chosen the step.
    if (wentOnAt > active.epoch) return;
    const step = `step ${from.sequence} of epoch ${from.epoch}`;
    throw new Violation(
      this.name,
      `${node} begins epoch ${epoch} of ${agent} with ${step}, though epoch ${active.epoch} was active since`,
    );
  }
}

/**
 * An epoch becomes active only when its state has reached the disks of a majority of its replicas. The next recovery
 * asks only these replicas, so it would miss a state that they get later.
 */
export class CopiedBeforeActive implements Checker {
  readonly name = 'anytime-copied-before-active';
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** The highest epoch in which a state was on a disk, by node and agent. */
  readonly #epochs = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'placement'>) {
    this.#ledger = ledger;
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    const place = `${node} ${agent}`;
    if (step?.isLate === false && step.epoch > (this.#epochs.get(place) ?? 0)) this.#epochs.set(place, step.epoch);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'activate') this.#judge(`${node} asks to activate`, body.agent, body.epoch);
  }

  /** A host that leads sends no request. */
  reported(_node: NodeId, { kind, details }: Report): void {
    if (kind === 'agentActive') this.#judge('the log activates', String(details['agent']), Number(details['epoch']));
  }

  #judge(act: string, agent: string, epoch: number): void {
    const holders = this.#ledger.placement(agent, epoch)?.holders;
    if (holders === undefined) return;
    const having = holders.filter((replica) => (this.#epochs.get(`${replica} ${agent}`) ?? 0) >= epoch);
    if (having.length >= majorityOf(holders.length)) return;
    const where = `${having.length} of ${holders.length} holders`;
    throw new Violation(this.name, `${act} epoch ${epoch} of ${agent}, whose state is on the disks of ${where}`);
  }
}

/** The agent instances that exist in a world. */
export interface Living {
  readonly nowMs: number;
  instances(): readonly { node: NodeId; agent: string; epoch: number }[];
}

/**
 * When an operator accepts the loss of most replicas of an agent, and the agent is placed again, no earlier host
 * acknowledges any of its tasks: there is no quorum left to seal against that host. A host of the last epoch may
 * acknowledge tasks for as long as it may run without a heartbeat from a leader. Until then the agent is not placed, and
 * its deletion does not free its name, unless that host has ended it.
 */
export class Fenced implements Checker {
  readonly name = 'anytime-fenced';
  readonly #ledger: Ledger;
  readonly #losses: Pick<AcceptedLosses, 'isLost' | 'indexOf'>;
  readonly #world: Living;
  readonly #hostedEpochs = new HostedEpochs();
  /** For each agent, when the loss was accepted, and the last active epoch. */
  readonly #acceptedLosses = new Map<string, { sinceMs: number; epoch: number | undefined }>();
  #index = 0;

  constructor(world: Living, ledger: Ledger, losses: Pick<AcceptedLosses, 'isLost' | 'indexOf'>) {
    this.#world = world;
    this.#ledger = ledger;
    this.#losses = losses;
  }

  started(node: NodeId): void {
    this.#hostedEpochs.started(node);
  }

  did(node: NodeId, effect: Effect): void {
    this.#hostedEpochs.did(node, effect);
  }

  /** Must be called after the ledger has recorded the report. */
  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { agent } = details as { agent?: string };
    if (agent === undefined) return;
    if (kind === 'agentRecovered') {
      const epoch = this.#ledger.agents.get(agent)?.active?.epoch;
      this.#acceptedLosses.set(agent, { sinceMs: this.#world.nowMs, epoch });
    } else if (kind === 'agentPlaced') this.#onWaitEnded(agent, 'placed anew');
    else if (kind === 'agentGone') this.#onWaitEnded(agent, 'gone');
  }

  #onWaitEnded(agent: string, how: string): void {
    const { sinceMs, epoch } = this.#acceptedLosses.get(agent) ?? {};
    this.#acceptedLosses.delete(agent);
    if (sinceMs === undefined) return;
    const passedMs = Math.round(this.#world.nowMs - sinceMs);
    const old = this.#world.instances().find((other) => other.agent === agent && other.epoch === epoch);
    if (old === undefined || passedMs >= defaultSettings.hostSilentMs) return;
    const what = `${agent} is ${how} ${passedMs} ms after an operator let it go on`;
    throw new Violation(this.name, `${what}, and ${old.node} still runs it in epoch ${epoch}`);
  }

  /** Judges the answer that a host sends to the node that asked. */
  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer') return;
    const { agent, task, ok, value, refusal, branch } = message.body;
    if (ok && refusal === '' && branch === undefined) this.#judge(node, agent, task, value);
  }

  /**
   * Judges answers that a host gives to its own client. An answer that another node passes on may have been under
   * way for long.
   */
  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type !== 'task' || !outcome.ok) return;
    const { value, provisional } = outcome.result as Results['task'];
    if (provisional !== true && this.#isHost(node, operation.agent))
      this.#judge(node, operation.agent, operation.task, value);
  }

  #isHost(node: NodeId, agent: string): boolean {
    const index = this.#losses.indexOf(agent) ?? 0;
    return this.#hostedEpochs.of(node, agent).some((epoch) => epoch < index);
  }

  #judge(node: NodeId, agent: string, task: string, value: Uint8Array): void {
    const index = this.#losses.indexOf(agent);
    const epoch = this.#ledger.agents.get(agent)?.placement?.epoch ?? 0;
    if (index === undefined || epoch < index) return;
    const total = totalIn(value);
    if (total === undefined || !this.#losses.isLost(agent, task, total)) return;
    const what = `${node} acknowledged ${task} of ${agent} with total ${total}`;
    throw new Violation(
      this.name,
      `${what}, which is of an epoch before ${index}, and epoch ${epoch} was placed since an operator let it go on`,
    );
  }
}

/**
 * The fencing token that an instance's code passes on now; undefined without an instance, or if the code does not
 * tell.
 */
type TokenOf = (node: NodeId, agent: string, epoch: number) => number | undefined;

/**
 * The fencing token that an agent's code passes to external systems is the epoch in which its task began. A node
 * that knows an epoch of its agent as active begins no task in an older epoch. So the token of an agent never
 * decreases on its host, and is never that of an epoch which is over there.
 */
export class FencingToken implements Checker {
  readonly name = 'anytime-fencing-token';
  readonly #tokenOf: TokenOf;
  /**
   * For each node and agent, the newest epoch that the node reported as active with itself as the host, since its
   * last start.
   */
  readonly #active = new Map<string, number>();

  constructor(tokenOf: TokenOf) {
    this.#tokenOf = tokenOf;
  }

  started(node: NodeId): void {
    for (const key of this.#active.keys()) if (key.startsWith(`${node} `)) this.#active.delete(key);
  }

  reported(node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'agentActive' || details['host'] !== node) return;
    const key = `${node} ${details['agent']}`;
    this.#active.set(key, Math.max(this.#active.get(key) ?? 0, Number(details['epoch'])));
  }

  decided(node: NodeId, { agent, epoch, task }: EffectOf<'runTask'>): void {
    // A branch uses the token of the state that it began from.
    if (isBranch(agent)) return;
    const active = this.#active.get(`${node} ${agent}`) ?? 0;
    if (epoch >= active) return;
    throw new Violation(this.name, `${node} begins ${task} of ${agent} in epoch ${epoch}, after ${active} was active`);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'runTask' || isBranch(effect.agent)) return;
    const { agent, epoch, task } = effect;
    const token = this.#tokenOf(node, agent, epoch);
    if (token === undefined || token === epoch) return;
    throw new Violation(this.name, `the code of ${agent} on ${node} passes on ${token} in ${task} of epoch ${epoch}`);
  }
}
