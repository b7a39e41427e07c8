import { isBranch } from '../../../node/agents/model/branch.ts';
import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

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
