import type { EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { LedgerMember } from '../../../oracle/ledger.ts';

/** The cluster version rises only while every member's program knows it. A node that is being removed does not count. */
export class KnownVersion implements Checker {
  readonly name = 'anytime-known-version';
  readonly #members: ReadonlyMap<NodeId, LedgerMember>;
  /** The version that each start of a node named when it greeted another node, by `node/boot`. */
  readonly #known = new Map<string, number>();
  readonly #leaving = new Set<NodeId>();
  #index = 0;

  constructor(members: ReadonlyMap<NodeId, LedgerMember>) {
    this.#members = members;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'removeNode') this.#leaving.add(operation.node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'hello') return;
    const start = `${node}/${message.body.boot}`;
    // After an older copy of a disk was restored, two starts have one number.
    this.#known.set(start, Math.max(message.body.profile?.logVersion ?? 0, this.#known.get(start) ?? 0));
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'logVersionRaised' || index <= this.#index) return;
    this.#index = index;
    const version = Number(details['version']);
    for (const [node, { boot }] of this.#members) {
      const known = this.#known.get(`${node}/${boot}`) ?? version;
      if (known >= version || this.#leaving.has(node)) continue;
      throw new Violation(
        this.name,
        `entry ${index} raises the log to version ${version}, and ${node} knows only ${known}`,
      );
    }
  }
}
