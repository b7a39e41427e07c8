import type { EffectOf, Write } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import type { HolderRecord } from '../../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

type Held = Pick<HolderRecord, 'sealedEpoch' | 'epoch' | 'sequence'>;

type Report = EffectOf<'report'>['report'];

const activeMax = 256;

/**
 * The promises of a holder only grow: it accepts no epoch below its seal, and its copy of the state never goes back.
 * It releases the copy only after an epoch became active that took over this state, does not name the node as a
 * holder, and is covered by the node's seal. It forgets its seal only after the agent was deleted.
 */
export class SealedHolder implements Checker {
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
    for (const { agent, record } of holderWritesIn(writes)) {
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
    // The holders of a replaced agent are sealed at the index that creates its successor.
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
