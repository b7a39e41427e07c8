import type { AgentSpec, CodeSpec } from '../../agents/model/agent-spec.ts';
import { hasCode, readContainerSpec, runtimeOf, type TypeRuntime } from '../../agents/model/agent-type.ts';
import type { RemoteOptions } from '../../agents/model/placement-target.ts';
import { numberedLengthMax } from '../../agents/operations/groups.ts';
import type { Operation } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { constraintsIn, nameIn } from '../json/constraints-json.ts';
import {
  type CodeBody,
  type DeployBody,
  type GroupBody,
  holdersDefault,
  strategyDefault,
  strategyText,
} from '../json/schemas.ts';
import { type Api, type namedBy, refuseAbove } from './route.ts';

// From the bodies that declare agents to the inputs of operations.

/** Throws `bodyMalformed` if the agents' names would be too long with their numbers. */
export function refuseLongNames({ name, agent_type: type, count }: DeployBody): void {
  const base = name ?? type;
  if (base.length <= numberedLengthMax || (name !== undefined && count === 1)) return;
  const reason = `"${base}" is too long for agents with numbers behind it: at most ${numberedLengthMax} characters`;
  throw errors.bodyMalformed({ reason });
}

const remoteOptionsIn = ({ preferred_container: preferred, protocol, config }: DeployBody): RemoteOptions => ({
  ...(preferred && { preferredContainer: preferred }),
  ...(protocol !== undefined && { protocol }),
  ...(config !== undefined && { config: JSON.stringify(config) }),
});

/** Converts a request body to a deployment. Two requests with the same `named` take effect once. */
export function toDeploy(
  api: Api,
  body: DeployBody,
  named: ReturnType<typeof namedBy>,
): Extract<Operation, { type: 'deploy' }> {
  const runtime = runtimeIn(body);
  const builtin = hasCode(runtime) ? undefined : api.builtinTypes.get(body.agent_type);
  const source = body.source ?? builtin;
  if (source !== undefined) refuseAbove(limits.sourceBytesMax, Buffer.byteLength(source), '"source"');
  const capabilities = [...(body.capabilities ?? []), ...(body.required_capabilities ?? [])];
  return {
    type: 'deploy',
    ...named,
    agentType: body.agent_type,
    ...(source === undefined ? {} : { source }),
    ...(source !== undefined && source !== body.source && { builtin: true }),
    ...runtimeOf(runtime),
    ...(body.isolation === undefined ? {} : { isolation: body.isolation }),
    ...(body.ids_kept_ms === undefined ? {} : { idsKeptMs: body.ids_kept_ms }),
    ...(runtime.remote && remoteOptionsIn(body)),
    ...(body.name === undefined ? {} : { name: body.name }),
    count: body.count,
    strategy: strategyText(body.deployment_strategy ?? strategyDefault),
    capabilities: [...new Set(capabilities.map(nameIn))],
    ...(body.constraints === undefined ? {} : { constraints: constraintsIn(body.constraints) }),
    holders: body.holders,
    ...(body.topics === undefined ? {} : { topics: body.topics }),
    ...(body.partition === undefined ? {} : { partition: body.partition }),
    ...(body.together === undefined ? {} : { together: body.together }),
    ...(body.priority === undefined ? {} : { priority: body.priority }),
    ...(body.preempt === undefined ? {} : { preempts: body.preempt }),
  };
}

/**
 * Reads the runtime of a type's agents. Throws `bodyMalformed` if the fields for it are missing, contradictory or
 * invalid.
 */
function runtimeIn({
  runtime,
  interpreter,
  source,
  container,
}: Pick<DeployBody, 'runtime' | 'interpreter' | 'source' | 'container'>): TypeRuntime {
  const needs = { process: 'both "interpreter" and "source"', container: '"container" without "source"' };
  const isProcess = interpreter !== undefined && source !== undefined && container === undefined;
  const isContainer = container !== undefined && source === undefined && interpreter === undefined;
  if (runtime === 'process' && isProcess) return { interpreter };
  if (runtime === 'container' && isContainer) {
    const spec = readContainerSpec(container);
    if (typeof spec !== 'string') return { container: spec };
    throw errors.bodyMalformed({ reason: `in "container": ${spec}` });
  }
  if (runtime === 'remote') {
    if ((source ?? interpreter ?? container) === undefined) return { remote: true };
    throw errors.bodyMalformed({ reason: 'the runtime "remote" takes no code: the containers have it' });
  }
  const isNamed = runtime === 'process' || runtime === 'container';
  if (!isNamed && interpreter === undefined && container === undefined) return {};
  const rule = isNamed ? `the runtime "${runtime}" needs ${needs[runtime]}` : 'no runtime is named for it';
  throw errors.bodyMalformed({
    reason: `${rule}; only the runtime "process" takes an "interpreter", only "container" takes a "container"`,
  });
}

/** Reads the code in a request body and the runtime for it. */
export function codeIn(body: CodeBody) {
  if (body.source !== undefined) refuseAbove(limits.sourceBytesMax, Buffer.byteLength(body.source), '"source"');
  return { ...(body.source !== undefined && { source: body.source }), ...runtimeOf(runtimeIn(body)) };
}

/** Reads the declaration of a group's agents; undefined when the body only scales the group. */
export function declarationIn(body: GroupBody): (AgentSpec & CodeSpec) | undefined {
  const { type, constraints, topics, partition, together } = body;
  if (type === undefined) {
    if (Object.keys(body).length === 1) return undefined;
    throw errors.bodyMalformed({ reason: 'a group has a "type"; only "replicas" may stand alone' });
  }
  return {
    agentType: type,
    ...codeIn(body),
    strategy: strategyText(body.strategy ?? strategyDefault),
    capabilities: [...new Set(body.capabilities?.map(nameIn))],
    holders: body.holders ?? holdersDefault,
    ...(constraints !== undefined && { constraints: constraintsIn(constraints) }),
    ...(topics !== undefined && { topics }),
    ...(partition !== undefined && { partition }),
    ...(together !== undefined && { together }),
    ...(body.priority !== undefined && { priority: body.priority }),
    ...(body.preempt !== undefined && { preempts: body.preempt }),
  };
}

/** Whether the caller has agreed to lose the unfinished work of the agents that the request deletes. */
export const consentIn = (force: boolean | undefined): { force?: true } => (force ? { force } : {});
