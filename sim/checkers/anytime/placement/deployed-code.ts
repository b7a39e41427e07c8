import type { Effect } from '../../../../node/core/interface/effect.ts';
import type { CodeSpec } from '../../../../node/core/model/agent-spec.ts';
import type { NodeId } from '../../../../node/core/wire/message.ts';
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
 * cluster does not have: it replaces neither uploaded code nor the built-in code of another node.
 */
export class DeployedCode implements Checker {
  readonly name = 'anytime-deployed-code';
  readonly #settings: ExtensionSettings;
  /** The built-in code that the cluster has taken, by the first instance that had any. */
  #builtin: string | undefined;

  constructor(settings: ExtensionSettings) {
    this.#settings = settings;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const deployment = deploymentFor(this.#settings, effect.agent);
    if (deployment === undefined) return;
    const [given, expected] = [textOf(effect), textOf(this.#codeOf(deployment, effect.source))];
    const later = this.#settings.upgrades ? laterCode[deployment.type] : undefined;
    if (given !== expected && given !== (later && textOf(later)))
      throw new Violation(this.name, `${node} starts ${effect.agent} with ${given}, not ${expected}`);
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
