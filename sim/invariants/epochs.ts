import { majorityOf } from '../../consensus/quorum.ts';
import { isBranch } from '../../node/agents/model/branch.ts';
import type { Effect, EffectOf, Report, Write } from '../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { ReplicaRecord } from '../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { type AcceptedLosses, totalIn } from '../world/oracle/accepted-losses.ts';
import { HostedEpochs, type Ledger } from '../world/oracle/ledger.ts';
import { replicaWritesIn } from '../world/oracle/written.ts';

type Held = Pick<ReplicaRecord, 'sealedEpoch' | 'epoch' | 'sequence'>;

const activeMax = 256;

/**
 * The promises of a replica only grow: it accepts no epoch below its seal, and its copy of the state never goes back.
 * It releases the copy only after an epoch became active that took over this state, does not name the node as a
 * replica, and is covered by the node's seal. It forgets its seal only after the agent was deleted.
 */
export class SealedReplica implements Checker {
  readonly name = 'anytime-sealed-holder';
  readonly #heldSteps = new Map<string, Held>();
  readonly #ledger: Pick<Ledger, 'placement' | 'agents'>;
  readonly #isOlder: (node: NodeId) => boolean;
  /** For each agent, the latest epochs that the log called active. */
  readonly #active = new Map<string, number[]>();
  /**
   * Checks of released copies, which wait for the end of the run. One sync may cover several batches, and the node
   * reports the newly active epoch only after all of them.
   */
  #letGo: (() => void)[] = [];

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

  durable(node: NodeId, writes: readonly Write[]): void {
    this.finish();
    // The other members refuse such a node. Until it reaches one of them, it cannot know what it has forgotten.
    if (this.#isOlder(node)) return;
    for (const { agent, record } of replicaWritesIn(writes)) {
      const place = `${node} ${agent}`;
      const before = this.#heldSteps.get(place);
      if (record === undefined) {
        this.#heldSteps.delete(place);
        if (before !== undefined) this.#letGo.push(() => this.#judgeRemoval(node, agent, before));
        continue;
      }
      if (before !== undefined) this.#compare(node, agent, before, record);
      this.#heldSteps.set(place, record);
    }
  }

  finish(): void {
    const letGo = this.#letGo;
    this.#letGo = [];
    for (const judge of letGo) judge();
  }

  #compare(node: NodeId, agent: string, before: Held, now: Held): void {
    const fail = (why: string): never => {
      throw new Violation(this.name, `${node} keeps ${agent} at ${show(now)} after ${show(before)}: ${why}`);
    };
    if (now.sealedEpoch < before.sealedEpoch) fail('its seal was taken back');
    if (now.epoch === before.epoch && now.sequence === before.sequence) return;
    if (now.epoch === 0) {
      this.#letGo.push(() => {
        if (!this.#isTakenOver(node, agent, before, now))
          fail('it let go of what no active epoch without it has taken over');
      });
      return;
    }
    if (now.epoch < before.sealedEpoch) fail('it took an epoch below its seal');
    const isBack = now.epoch < before.epoch || (now.epoch === before.epoch && now.sequence < before.sequence);
    if (isBack) fail('it went back');
  }

  #judgeRemoval(node: NodeId, agent: string, before: Held): void {
    const createdAt = this.#ledger.agents.get(agent)?.createdAt;
    // The replicas of a replaced agent are sealed at the index that creates its successor.
    if (createdAt === undefined || createdAt >= before.sealedEpoch) return;
    throw new Violation(this.name, `${node} forgot ${show(before)}, though ${agent} was not deleted since`);
  }

  #isTakenOver(node: NodeId, agent: string, before: Held, now: Held): boolean {
    const hasTakenOver = (epoch: number): boolean =>
      epoch >= before.epoch &&
      epoch <= now.sealedEpoch &&
      this.#ledger.placement(agent, epoch)?.holders.includes(node) === false;
    return this.#active.get(agent)?.some(hasTakenOver) ?? false;
  }
}

const show = ({ sealedEpoch, epoch, sequence }: Held): string =>
  `step ${sequence} of epoch ${epoch}, sealed at ${sealedEpoch}`;

/**
 * An epoch continues the last active one, and never the unacknowledged steps of an earlier host. Clients notice
 * such a mistake only if the epoch that is passed over has acknowledged a task.
 */
export class EpochLineage implements Checker {
  readonly name = 'anytime-epoch-lineage';
  readonly #ledger: Pick<Ledger, 'agents'>;
  /** The highest epoch in which a state was on a disk, by agent, sequence and checksum. */
  readonly #epochs = new Map<string, number>();
  /** The highest epoch of each agent with a step on a disk. */
  readonly #newest = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of replicaWritesIn(writes)) {
      if (record === undefined || record.epoch === 0) continue;
      const { epoch, sequence, checksum } = record;
      const state = `${agent} ${sequence} ${checksum}`;
      const from = this.#epochs.get(state);
      if (epoch > (this.#newest.get(agent) ?? 0)) {
        this.#newest.set(agent, epoch);
        if (from !== undefined) this.#judge(node, agent, epoch, { epoch: from, sequence });
      }
      if (epoch > (from ?? 0)) this.#epochs.set(state, epoch);
    }
  }

  #judge(node: NodeId, agent: string, epoch: number, from: { epoch: number; sequence: number }): void {
    const { active, placement, createdAt = 0, wentOnAt = 0 } = this.#ledger.agents.get(agent) ?? {};
    if (active === undefined || placement?.epoch !== epoch || from.epoch >= active.epoch) return;
    // An instance that continues may have repeated the earlier step in memory, and a namesake may repeat it anywhere.
    if (placement.host === active.host || from.epoch < createdAt) return;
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

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of replicaWritesIn(writes)) {
      const place = `${node} ${agent}`;
      if (record !== undefined && record.epoch > (this.#epochs.get(place) ?? 0)) this.#epochs.set(place, record.epoch);
    }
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
