import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import { holderOf } from '../../oracle/written.ts';

/** A placement that became active this recently was not active yet when the leader decided that the drain was done. */
const justNowMs = 1_000;

interface Watched {
  nowMs(): number;
  read(node: NodeId, key: string): Uint8Array | undefined;
  /** Whether an older copy has replaced the node's disk. */
  isOlder(node: NodeId): boolean;
  /** Whether the node's disk is lost or set aside. */
  isLost(node: NodeId): boolean;
}

interface Details {
  node: NodeId;
  agent: string;
  stopping?: boolean;
  draining?: boolean;
  /** Members that were forgotten, since they were gone for long. */
  nodes?: readonly NodeId[];
}

/**
 * A node whose drain is reported as done may be lost for good. Without that node, and without all others whose drain
 * is done, the state of each active agent is on the disks of a majority of its holders. A drain lasts until an operator
 * ends it, even if the node starts again.
 */
export class Drained implements Checker {
  readonly name = 'anytime-drained';
  readonly #ledger: Ledger;
  readonly #world: Watched;
  readonly #drainedNodes = new Set<NodeId>();
  /** Nodes that an operator drains. A node that drains only because it stops starts again without a drain. */
  readonly #askedNodes = new Set<NodeId>();
  readonly #stoppingNodes = new Set<NodeId>();
  readonly #deadNodes = new Set<NodeId>();
  readonly #activeMs = new Map<string, number>();
  #index = 0;

  constructor(ledger: Ledger, world: Watched) {
    this.#ledger = ledger;
    this.#world = world;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { node, agent, stopping = false, draining = false, nodes = [] } = details as unknown as Details;
    // The log refuses a second stop, so a further drain of a node that stops is an operator's.
    const isStop = stopping && !this.#stoppingNodes.has(node);
    if (kind === 'drainBegun' && isStop) this.#stoppingNodes.add(node);
    else if (kind === 'drainBegun') this.#askedNodes.add(node);
    else if (kind === 'drainUndone') this.#askedNodes.delete(node);
    else if (kind === 'membersForgotten') for (const gone of nodes) this.#askedNodes.delete(gone);
    else if (kind === 'memberJoined' && this.#askedNodes.has(node) !== draining) {
      const what = draining ? 'with a drain that no operator has asked for' : 'and its drain is forgotten';
      throw new Violation(this.name, `${node} started again, ${what}`);
    }
    if (kind === 'memberJoined' || kind === 'drainUndone') this.#stoppingNodes.delete(node);
    if (kind === 'memberDead') this.#deadNodes.add(node);
    if (kind === 'memberJoined') this.#deadNodes.delete(node);
    if (kind === 'agentActive') this.#activeMs.set(agent, this.#world.nowMs());
    if (kind === 'drainBegun' || kind === 'drainUndone' || kind === 'memberJoined') this.#drainedNodes.delete(node);
    if (kind !== 'drainDone') return;
    this.#drainedNodes.add(node);
    for (const id of this.#ledger.agents.keys()) this.#judge(node, id);
  }

  #judge(node: NodeId, agent: string): void {
    const { placement, active, wasPending } = this.#ledger.agents.get(agent) ?? {};
    // An agent that no node can take has no known location for its state, and a drain does not wait for it.
    if (placement === undefined || wasPending === true) return;
    if (placement.epoch !== active?.epoch || !active.holders.includes(node)) return;
    const { epoch, holders } = active;
    // The leader cannot know yet that such a holder has lost the state.
    if (holders.some((holder) => this.#world.isOlder(holder))) return;
    if (holders.some((holder) => this.#world.isLost(holder) && !this.#deadNodes.has(holder))) return;
    if (this.#world.nowMs() - (this.#activeMs.get(agent) ?? 0) < justNowMs) return;
    const having = holders.filter((holder) => {
      const record = this.#drainedNodes.has(holder) ? undefined : this.#world.read(holder, keys.holder(agent));
      return record !== undefined && holderOf(record).epoch === epoch;
    });
    if (having.length > holders.length / 2) return;
    const where = `on ${having.length} of ${holders.length} holders without it`;
    throw new Violation(this.name, `${node} may be switched off, and the state of ${agent} is ${where}`);
  }
}
