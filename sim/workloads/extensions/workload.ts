import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { dropping, droppingFrom, type Simplification, type Workload } from '../../harness/workload.ts';
import { tally } from '../branches/tally.ts';
import { JustPreemption } from '../placement/checkers.ts';
import { CustomStrategy, DeployedCode } from './checkers.ts';
import { ExtensionOperator } from './extension-operator.ts';
import {
  areExtensions,
  capabilitiesOf,
  deploymentFor,
  drawExtensions,
  type ExtensionSettings,
  extensionTypes,
  installedAt,
  installedOn,
  withCustomStrategies,
  withoutPriorities,
} from './extensions.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Custom strategies, built-in types, interpreters and container engines, and their agents; none when omitted. */
    extensions?: ExtensionSettings;
  }
}

/** What operators install on their nodes, and an operator whose agents need it. */
export const extensionsWorkload: Workload = {
  adapt(draw, plan) {
    const random = draw.random.fork('extensions');
    if (!draw.isOrdinary || plan.agentsMax < 100 || !random.chance(0.35)) return plan;
    return { ...plan, extensions: drawExtensions(random, plan.nodes) };
  },
  validate: ({ extensions }) => ({ extensions: extensions === undefined || areExtensions(extensions) }),
  simplifications: [
    ...dropping('extensions'),
    ...Object.keys(extensionTypes).map(droppingType),
    ({ extensions, ...plan }) =>
      extensions?.deployments.some(({ priority }) => priority !== undefined)
        ? { ...plan, extensions: withoutPriorities(extensions) }
        : undefined,
    ...droppingFrom('extensions', 'allEnginesChance'),
  ],
  offers: ({ extensions }, index) => extensions && installedAt(extensions, index),
  programs: () => Object.fromEntries(Object.keys(extensionTypes).map((type) => [type, tally])),
  start({ world, plan: { extensions, picky }, ledger, leaders, eligibility }) {
    if (extensions === undefined) return undefined;
    const hasStrategies = (node: NodeId): boolean => installedOn(extensions, world, node).hasStrategies;
    const strategyOf = (agent: string): string | undefined => {
      const deployment = deploymentFor(extensions, agent);
      return deployment?.type === 'scored' ? deployment.strategy : undefined;
    };
    return {
      participants: [new ExtensionOperator(world, ledger, eligibility, extensions)],
      checkers: [
        // The placement workload has one already.
        picky ? undefined : new JustPreemption(ledger, eligibility),
        new DeployedCode(extensions, (node) => world.host(node).profile.capabilities),
        new CustomStrategy(ledger, { strategyOf, hasStrategies, leader: () => leaders.leader?.node }),
      ],
      wrapNode: (node, id) => (hasStrategies(id) ? withCustomStrategies(node) : node),
      needsOf(agent) {
        const deployment = deploymentFor(extensions, agent);
        if (deployment === undefined) return undefined;
        const { type, priority, preempts } = deployment;
        return { ...capabilitiesOf(extensions, type), priority, preempts };
      },
    };
  },
};

function droppingType(dropped: string): Simplification {
  return ({ extensions, ...plan }) => {
    if (!extensions?.deployments.some(({ type }) => type === dropped)) return undefined;
    const deployments = extensions.deployments.filter(({ type }) => type !== dropped);
    return { ...plan, extensions: { ...extensions, deployments } };
  };
}
