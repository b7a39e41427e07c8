import { hasCode, runtimeOf } from '../../agents/model/agent-type.ts';
import type { RemoteOptions } from '../../agents/model/remote-spec.ts';
import { numberedLengthMax } from '../../agents/operations/groups.ts';
import type { Operation } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { constraintsIn, nameIn } from '../json/constraints-json.ts';
import type { DeployBody } from '../json/schemas.ts';
import { strategyDefault, strategyText } from '../json/strategy-text.ts';
import { type Api, type namedBy, refuseAbove } from './route.ts';
import { runtimeIn } from './type-code.ts';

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
