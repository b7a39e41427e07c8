import type { CodeSpec } from '../../../../node/agents/model/agent-spec.ts';
import type { Effect, Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import {
  type Deployment,
  deploymentFor,
  type ExtensionSettings,
  extensionTypes,
  laterCode,
} from '../../../clients/extensions/extensions.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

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
