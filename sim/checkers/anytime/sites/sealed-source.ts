import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, onEntry, type SitesChecker } from './sites-checker.ts';

interface Knowledge {
  /** The epoch of an agent that became active last, by the log of a cluster. */
  activeEpoch(cluster: string, agent: string): number | undefined;
  /** The code that runs on the machines of a cluster. */
  instances(cluster: string): readonly { node: NodeId; agent: string; epoch: number }[];
}

/**
 * The source of a move runs no code when the move is committed (ADR 70). A step after its checkpoint would be lost, but
 * clients seldom see that: only an entry node whose log lags behind sends a task to a sealed agent. The host of an older
 * epoch may not know of the seal, and is fenced.
 */
export class SealedSource implements SitesChecker {
  readonly name = 'anytime-sealed-source';
  readonly #knowledge: Knowledge;

  constructor(knowledge: Knowledge) {
    this.#knowledge = knowledge;
  }

  at(cluster: string): Observer {
    return cluster === home ? onEntry((report) => this.#onEntry(report)) : {};
  }

  #onEntry({ kind, details }: Report): void {
    if (kind !== 'siteMoveCommitted') return;
    const agent = String(details['agent']);
    const source = details['direction'] === 'out' ? home : String(details['site']);
    const active = this.#knowledge.activeEpoch(source, agent) ?? 0;
    const running = this.#knowledge.instances(source).find((each) => each.agent === agent && each.epoch >= active);
    if (running === undefined) return;
    const what = `${running.node} of ${source} runs the code of ${agent} in epoch ${running.epoch}`;
    throw new Violation(this.name, `${what}, though its move away from there is committed`);
  }
}
