import type { EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import type { Decision } from '../../../../strategies/strategy.ts';
import { customScores } from '../../../clients/extensions/custom-strategies.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';

interface Known {
  /** The custom strategy of an agent, or a mix with one; undefined for other agents. */
  strategyOf(agent: string): string | undefined;
  hasStrategies(node: NodeId): boolean;
  /** The node that leads now, which the ledger may not know yet. */
  leader(): NodeId | undefined;
}

/** Scores are shown from 0 to 100, and rounded. */
const tolerance = 0.1;

/**
 * A leader that has an agent's custom strategy ranks the nodes by its scores, of which a mistake counts as 0. A leader
 * without the strategy uses `least_loaded`.
 */
export class CustomStrategy implements Checker {
  readonly name = 'anytime-custom-strategy';
  readonly #ledger: Ledger;
  readonly #known: Known;
  /** The term in which each agent's last move began: the placement at its end repeats the decision of that leader. */
  readonly #moveTerms = new Map<string, number>();
  #index = 0;

  /** The ledger must be registered as an observer first. */
  constructor(ledger: Ledger, known: Known) {
    this.#ledger = ledger;
    this.#known = known;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const { leader, term, agents } = this.#ledger;
    if (index <= this.#index || index < this.#ledger.index) return;
    this.#index = index;
    const agent = String(details['agent']);
    if (kind === 'migrationBegun') this.#moveTerms.set(agent, term);
    const strategy = kind === 'agentPlaced' ? this.#known.strategyOf(agent) : undefined;
    if (strategy === undefined || leader === undefined || leader !== this.#known.leader()) return;
    // A new epoch on the same host repeats an earlier decision, too.
    if (agents.get(agent)?.before?.host === details['host']) return;
    if (details['migration'] !== undefined && this.#moveTerms.get(agent) !== term) return;
    const expected = this.#known.hasStrategies(leader) ? strategy : 'least_loaded';
    const wrong = whatIsWrong(details['decision'] as Decision, expected);
    if (wrong !== undefined)
      throw new Violation(this.name, `${leader} places ${agent} in entry ${index}, but ${wrong}`);
  }
}

function whatIsWrong({ strategy, ranked }: Decision, expected: string): string | undefined {
  if (ranked.length === 0) return undefined;
  if (strategy !== expected) return `uses ${strategy} in place of ${expected}`;
  const scoreOf = customScores[strategy];
  if (scoreOf === undefined) return undefined;
  const wrong = ranked.find(({ node, score }) => !(Math.abs(score - 100 * scoreOf(node)) <= tolerance));
  if (wrong !== undefined) return `scores ${wrong.node} with ${wrong.score} in place of ${100 * scoreOf(wrong.node)}`;
  const better = ranked.find(({ node }) => scoreOf(node) > scoreOf(ranked[0]?.node ?? node));
  return better && `ranks ${ranked[0]?.node} above ${better.node}`;
}
