import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { HostedEpochs } from '../../oracle/hosted-epochs.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import { memberChanges } from '../../oracle/report-kinds.ts';

interface Stop {
  /** Time of the first request, by the clock of the node that has to stop. */
  askedMs: number;
  count: number;
}

/**
 * A node that is asked to stop ends only when its agents run elsewhere and the log says that it left, as long as it
 * reaches a node that goes on. It may end earlier when its time is over, or when it is asked a second time.
 */
export class HandedOver implements Checker {
  readonly name = 'anytime-handed-over';
  readonly #ledger: Ledger;
  readonly #clockMs: (node: NodeId) => number;
  readonly #leaveTimeoutMs: number;
  readonly #hosted = new HostedEpochs();
  readonly #stops = new Map<NodeId, Stop>();
  /** The open connections of each node, without those that opened after its decision to exit. */
  readonly #connectedNodes = new Map<NodeId, Set<NodeId>>();
  /** Nodes that have decided to exit. A slow disk can delay the exit without limit. */
  readonly #exiting = new Set<NodeId>();
  /** Log index of the last decision about each member. */
  readonly #decisions = new Map<NodeId, number>();
  /** The last log index that each node has applied since its start, as far as its reports show. */
  readonly #applied = new Map<NodeId, number>();

  constructor(ledger: Ledger, clockMs: (node: NodeId) => number, leaveTimeoutMs: number) {
    this.#ledger = ledger;
    this.#clockMs = clockMs;
    this.#leaveTimeoutMs = leaveTimeoutMs;
  }

  started(node: NodeId): void {
    this.#hosted.started(node);
    this.#stops.delete(node);
    this.#connectedNodes.set(node, new Set());
    this.#exiting.delete(node);
    this.#applied.delete(node);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'connected' && !this.#exiting.has(node)) this.#connectedNodes.get(node)?.add(event.node);
    else if (event.type === 'disconnected') this.#connectedNodes.get(node)?.delete(event.node);
    else if (event.type === 'stop') {
      const { askedMs = this.#clockMs(node), count = 0 } = this.#stops.get(node) ?? {};
      this.#stops.set(node, { askedMs, count: count + 1 });
    }
  }

  queued(node: NodeId, { type }: Effect): void {
    if (type === 'exit') this.#exiting.add(node);
  }

  reported(node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    this.#applied.set(node, Math.max(index, this.#applied.get(node) ?? 0));
    const member = String(details['node']);
    if (memberChanges.has(kind)) this.#decisions.set(member, Math.max(index, this.#decisions.get(member) ?? 0));
  }

  did(node: NodeId, effect: Effect): void {
    this.#hosted.did(node, effect);
    const stop = this.#stops.get(node);
    if (effect.type !== 'exit' || effect.code !== 0 || stop === undefined || stop.count > 1) return;
    if (this.#clockMs(node) - stop.askedMs >= this.#leaveTimeoutMs) return;
    const left = [...this.#ledger.agents.keys()].find((agent) => this.#runsOn(node, agent));
    const next = [...(this.#connectedNodes.get(node) ?? [])].find((other) => this.#goesOn(other, node));
    if (next === undefined) return;
    const text = `${node} was asked to stop and ended`;
    if (left !== undefined) throw new Violation(this.name, `${text} with ${left}, though ${next} goes on`);
    // The leader lets a node go once its vote and its replicas are elsewhere. A node that was dead may not know yet that
    // it is a member again.
    if (this.#ledger.members.get(node)?.membership === 'alive' && this.#knowsAbout(node, node))
      throw new Violation(this.name, `${text} before the leader let it go, though ${next} goes on`);
  }

  #runsOn(node: NodeId, agent: string): boolean {
    const { placement, active } = this.#ledger.agents.get(agent) ?? {};
    if (placement?.host !== node || active?.epoch !== placement.epoch) return false;
    return this.#hosted.of(node, agent).includes(placement.epoch);
  }

  /** Whether a member goes on, and the node that ends knows it: it may have been cut off since the last decision. */
  #goesOn(node: NodeId, ending: NodeId): boolean {
    const member = this.#ledger.members.get(node);
    if (member?.membership !== 'alive' || member.draining) return false;
    return this.#knowsAbout(node, ending);
  }

  /** Whether a node has applied the last decision about a member. */
  #knowsAbout(member: NodeId, node: NodeId): boolean {
    return (this.#decisions.get(member) ?? 0) <= (this.#applied.get(node) ?? 0);
  }
}
