import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { type AcceptedLosses, totalIn } from '../../oracle/accepted-losses.ts';
import { HostedEpochs } from '../../oracle/hosted-epochs.ts';
import type { Ledger } from '../../oracle/ledger.ts';

type Report = EffectOf<'report'>['report'];

/** The agent instances that exist in a world. */
export interface Living {
  readonly nowMs: number;
  instances(): readonly { node: NodeId; agent: string; epoch: number }[];
}

/**
 * When an operator accepts the loss of most holders of an agent, and the agent is placed again, no earlier host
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
