import type { CodeSpec } from '../../../node/agents/model/agent-spec.ts';
import type { Effect, EffectOf, Report } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import {
  customScores,
  type Deployment,
  deploymentFor,
  type ExtensionSettings,
  extensionTypes,
  laterCode,
} from './extensions.ts';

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

const textOf = ({ source, interpreter, container }: CodeSpec): string =>
  JSON.stringify({ source: source || undefined, interpreter, image: container?.image, memoryMb: container?.memoryMb });

/**
 * An instance has the code and the runtime that were deployed. A node's built-in code only defines a type that the
 * cluster does not have: it replaces neither uploaded code nor the built-in code of another node. The two versions of a
 * rollout have different code. A container starts only on a node that allows its image.
 */
export class DeployedCode implements Checker {
  readonly name = 'anytime-deployed-code';
  readonly #settings: ExtensionSettings;
  readonly #capabilitiesOf: (node: NodeId) => readonly string[];
  /** The built-in code that the cluster has taken, by the first instance that had any. */
  #builtin: string | undefined;
  /** The code with which each version of a type has started, and the versions that rollouts have paired it with. */
  readonly #versionCodes = new Map<string, string>();
  readonly #pairs = new Map<string, Set<string>>();

  constructor(settings: ExtensionSettings, capabilitiesOf: (node: NodeId) => readonly string[]) {
    this.#settings = settings;
    this.#capabilitiesOf = capabilitiesOf;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const deployment = deploymentFor(this.#settings, effect.agent);
    if (deployment === undefined) return;
    const [given, expected] = [textOf(effect), textOf(this.#codeOf(deployment, effect.source))];
    const later = laterCode(this.#settings, deployment.type);
    if (given !== expected && given !== (later && textOf(later)))
      throw new Violation(this.name, `${node} starts ${effect.agent} with ${given}, not ${expected}`);
    const image = effect.container?.image;
    if (image !== undefined && !this.#capabilitiesOf(node).includes(`container:${image}`))
      throw new Violation(this.name, `${node} starts ${effect.agent} with the image ${image}, which it does not allow`);
    if (later === undefined) return;
    const version = `version ${effect.version ?? 1} of ${deployment.type}`;
    this.#versionCodes.set(version, given);
    const same = [...(this.#pairs.get(version) ?? [])].find((other) => this.#versionCodes.get(other) === given);
    if (same !== undefined) throw new Violation(this.name, `${node} starts ${version} with the code of ${same}`);
  }

  reported(_node: NodeId, { kind, details: { type, from, to } }: Report): void {
    if (kind !== 'rolloutBegun' || from === to) return;
    const [one, other] = [`version ${from} of ${type}`, `version ${to} of ${type}`];
    this.#pairs.set(one, (this.#pairs.get(one) ?? new Set()).add(other));
    this.#pairs.set(other, (this.#pairs.get(other) ?? new Set()).add(one));
  }

  #codeOf(deployment: Deployment, source: string): CodeSpec {
    const { deployments, nodes } = this.#settings;
    const soFar = deployments.slice(0, deployments.indexOf(deployment) + 1);
    if (soFar.some(({ type, isBuiltin }) => type === deployment.type && !isBuiltin))
      return extensionTypes[deployment.type].code;
    if (nodes.some(({ builtin }) => builtin === source)) this.#builtin ??= source;
    return { source: this.#builtin ?? 'built-in code' };
  }
}
