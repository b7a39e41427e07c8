import type { Write } from '../../../node/core/interface/effect.ts';
import type { Event } from '../../../node/core/interface/event.ts';
import { keys } from '../../../node/core/log/records.ts';
import { fromBytes, fromJson } from '../../../node/core/primitives/text.ts';
import type { NodeId } from '../../../node/core/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

interface Pledger {
  /** The pledge on the disk; empty when there is none. */
  founder: NodeId;
  /** Founders that have given a pledge back to this process, or of whose removal it was told. */
  released: Set<NodeId>;
}

/**
 * A pledge is a node's durable vote for the node that bootstraps the cluster, its founder. It stays on the disk until that
 * founder releases it or is removed. A broken pledge leads to a second cluster only if both founders get all their
 * pledges and never meet, which hardly any run shows.
 */
export class KeptPledge implements Checker {
  readonly name = 'anytime-kept-pledge';
  readonly #read: (node: NodeId, key: string) => Uint8Array | undefined;
  readonly #pledgers = new Map<NodeId, Pledger>();

  /** `read` returns the record that a node's disk has under a key now. */
  constructor(read: (node: NodeId, key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  started(node: NodeId): void {
    this.#pledgers.set(node, { founder: founderIn(this.#read(node, keys.pledge)), released: new Set() });
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    if (type === 'foundRelease') this.#pledgers.get(node)?.released.add(event.from);
    else if (type === 'removed') this.#pledgers.get(node)?.released.add(body.node);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const write = writes.findLast(({ key }) => key === keys.pledge);
    const pledger = write && this.#pledgers.get(node);
    if (pledger === undefined) return;
    const { founder, released } = pledger;
    pledger.founder = founderIn(write?.value);
    if (['', node, pledger.founder].includes(founder) || released.has(founder)) return;
    const what = `${node} changed its pledge from ${founder} to ${pledger.founder || 'nobody'}`;
    throw new Violation(this.name, `${what}, though ${founder} had not released it`);
  }
}

const founderIn = (value: Uint8Array | undefined): NodeId =>
  value === undefined ? '' : (fromJson(fromBytes(value)) as NodeId);
