import type { Decision } from '../../../../strategies/strategy.ts';
import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import { runtimeOf } from '../../../agents/model/agent-type.ts';
import { agentToPlace, whyNoDeployment } from '../../../agents/placement/deployment.ts';
import type { AgentToPlace } from '../../../agents/placement/placement.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, Operation } from '../../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Home, Mover, SiteCall } from '../model.ts';
import type { CallOutcome } from './frames.ts';

/** Carries out an operation as if a user had asked this node. */
export type Ask = (operation: Operation, done: Done) => void;

/** Where an agent could go now. */
export type Preview = (agent: AgentToPlace) => Decision;

/** What the leader of a site answers calls with. */
export interface CallScope {
  context: Context;
  log: ReplicatedLog;
  home: Home;
  ask: Ask;
  preview: Preview;
  builtinTypes: ReadonlyMap<string, string> | undefined;
}

/** A handler checks the fields of its call and what the owner allows, and calls `done` once. */
export type CallHandler = (call: SiteCall, at: CallScope, done: (outcome: CallOutcome) => void) => void;

/**
 * Why no node of this cluster could take an agent now; undefined when one could. The reason names no node and no other
 * agent, since a site tells it to its home.
 */
export function whyUnplaceable(
  state: ClusterState,
  preview: Preview,
  { agent, code }: Mover,
  place: string,
): string | undefined {
  // Field by field: a mover from another cluster may have others, which no check has seen.
  const spec = agentSpecOf({ ...agent, agentType: code.type });
  const deployment = { ...spec, source: code.source, ...runtimeOf(code), count: 1 };
  if (whyNoDeployment(state, deployment) !== undefined) return `${place} has no strategy ${agent.strategy}`;
  const wanted = agentToPlace(state, { ...deployment, name: agent.name });
  if (preview(wanted).node !== undefined) return undefined;
  const needs = wanted.capabilities.length === 0 ? '' : `, which needs ${wanted.capabilities.join(', ')}`;
  return `no node of ${place} can take the agent${needs}`;
}
