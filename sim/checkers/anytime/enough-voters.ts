import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/**
 * Three voters never become two: the majority would be as large as before, and none of them could be lost. Of more
 * voters, two may have to go one after the other. Only an operator can decide otherwise, by removing a voter or a later id of its host.
 */
export class EnoughVoters implements Checker {
  readonly name = 'anytime-enough-voters';
  #voters: readonly NodeId[] = [];
  #index = 0;
  readonly #removedByOperator = new Set<NodeId>();
  readonly #hostOf: (node: NodeId) => NodeId;

  /** `hostOf`: the first id of a node's host. */
  constructor(hostOf = (node: NodeId): NodeId => node) {
    this.#hostOf = hostOf;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'removeNode') this.#removedByOperator.add(this.#hostOf(operation.node));
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'votersChanged' || index <= this.#index) return;
    this.#index = index;
    const before = this.#voters;
    this.#voters = (details as { voters: readonly NodeId[] }).voters;
    if (before.length !== 3 || this.#voters.length !== 2) return;
    const gone = before.filter((voter) => !this.#voters.includes(voter));
    if (gone.every((voter) => this.#removedByOperator.has(this.#hostOf(voter)))) return;
    throw new Violation(this.name, `entry ${index} removes ${gone.join(', ')} from three voters`);
  }
}
