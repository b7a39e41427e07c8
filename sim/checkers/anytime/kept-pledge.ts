import type { Write } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

interface Pledger {
  /** The pledge on the disk; empty when there is none. */
  founder: NodeId;
  /** Number of pledges that each founder has given back to this process and that its disk has not given up yet. */
  releases: Map<NodeId, number>;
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
    this.#pledgers.set(node, { founder: founderIn(this.#read(node, keys.pledge)), releases: new Map() });
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    const isRelease = type === 'foundRelease' && body.founder === undefined;
    const founder = isRelease ? event.from : type === 'removed' ? body.node : undefined;
    if (founder === undefined) return;
    const releases = this.#pledgers.get(node)?.releases;
    releases?.set(founder, (releases.get(founder) ?? 0) + 1);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const write = writes.findLast(({ key }) => key === keys.pledge);
    const pledger = write && this.#pledgers.get(node);
    if (pledger === undefined) return;
    const { founder, releases } = pledger;
    pledger.founder = founderIn(write?.value);
    if (['', node, pledger.founder].includes(founder)) return;
    const count = releases.get(founder) ?? 0;
    if (count > 0) return void releases.set(founder, count - 1);
    const what = `${node} changed its pledge from ${founder} to ${pledger.founder || 'nobody'}`;
    throw new Violation(this.name, `${what}, though ${founder} had not released it`);
  }
}

const founderIn = (value: Uint8Array | undefined): NodeId =>
  value === undefined ? '' : (fromJson(fromBytes(value)) as NodeId);
