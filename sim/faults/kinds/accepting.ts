import type { StuckView } from '../../../node/agents/model/holder-views.ts';
import type { AgentView, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import { anyRunning, type Scene } from './fault.ts';
import { crashFor } from './moves.ts';

/** Options for how an operator accepts a loss. */
export interface Ways {
  /** The entry node that the operator uses; any running node when omitted. */
  entryNode?: NodeId;
  /** Time between the operator's look and the decision, ms; drawn when omitted. */
  thinkMs?: number;
  /** The node with the replica that the operator was shown crashes before the decision; drawn when omitted. */
  losesShown?: boolean;
  /** Called right before the operator's decision. */
  onDecide?(): void;
}

type Survivor = StuckView['survivors'][number];

/** An operator looks at an agent and, if it is stuck, lets it continue from exactly the replica that was shown. */
export function acceptLoss(scene: Scene, agent: string, ways: Ways = {}): void {
  const { world, random } = scene;
  const { entryNode = anyRunning(scene) } = ways;
  if (entryNode === undefined || world.host(entryNode).state === 'off') return;
  world.request(entryNode, { type: 'agent', agent, consistency: 'leader' }, ({ outcome }) => {
    const { stuck } = outcome?.ok === true ? (outcome.result as AgentView) : {};
    const [best] = stuck?.survivors ?? [];
    if (stuck === undefined || best === undefined || scene.isOver()) return;
    const shown = random.chance(0.8) ? best : random.pick(stuck.survivors);
    const { thinkMs = random.pick([0, 0, 20, 1_000, 2_500]) } = ways;
    // The replica that the operator was shown may be gone before the decision.
    const { losesShown = ways.thinkMs === undefined && thinkMs > 0 && random.chance(0.3) } = ways;
    if (losesShown) loseShown(scene, shown, thinkMs);
    scene.mend(thinkMs, () => decide(scene, agent, shown, { ...ways, isNamed: shown !== best || random.chance(0.7) }));
  });
}

function loseShown(scene: Scene, { node }: Survivor, withinMs: number): void {
  scene.mend(withinMs / 4, () => crashFor(scene, node, withinMs + scene.lastsMs / 2));
}

/**
 * Sends the decision. `isNamed`: it names the node with the replica; otherwise the newest replica is used, provided
 * that it is still the one that was shown.
 */
function decide(scene: Scene, agent: string, shown: Survivor, ways: Ways & { isNamed: boolean }): void {
  const { world } = scene;
  const { entryNode = anyRunning(scene), isNamed, onDecide } = ways;
  if (entryNode === undefined || world.host(entryNode).state === 'off') return;
  const { node: from, epoch, sequence } = shown;
  world.act('fault', 'world', `an operator lets ${agent} go on from step ${sequence} of epoch ${epoch} at ${from}`);
  onDecide?.();
  const step = { agent, epoch, sequence, ...(isNamed && { from }) };
  world.request(entryNode, { type: 'recoverAgent', ...step }, ({ outcome }) => {
    if (outcome?.ok !== true) return;
    const result = outcome.result as Results['recoverAgent'];
    if ((result.from === from || !isNamed) && result.epoch === epoch && result.sequence === sequence) return;
    const what = `${agent} went on from step ${result.sequence} of epoch ${result.epoch} at ${result.from}`;
    throw new Violation(
      'anytime-loss-as-shown',
      `${what}, and an operator accepted step ${sequence} of ${epoch} at ${from}`,
    );
  });
}
