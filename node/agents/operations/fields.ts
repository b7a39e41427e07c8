import { Type } from 'typebox';
import { isCapability } from '../../../strategies/capability.ts';
import type { Constraints } from '../../../strategies/need.ts';
import { agentPriorityDefault, limits } from '../../kernel/model/settings.ts';
import { clusterUrl } from '../../kernel/operation.ts';
import {
  between,
  checkedBy,
  flag,
  Id,
  omittable,
  optional,
  text,
  textUpTo,
  where,
  whole,
} from '../../kernel/schema.ts';
import { isListOf } from '../../lib/json.ts';
import type { Instance } from '../hosting/instance.ts';
import { type AgentSpec, type CodeSpec, partitions } from '../model/agent-spec.ts';
import { type ContainerSpec, interpreterPattern, whatIsWrongWithContainer } from '../model/agent-type.ts';
import { deletionLimits } from '../model/branch.ts';
import { whatIsWrongWithConstraints } from '../model/constraints.ts';
import { whyManaged, whyReserved } from '../model/system-types.ts';
import type { AgentServices } from '../services.ts';

// The fields that several operations share, and the rules between them.

export const agentUrl = `${clusterUrl}/agents/:agent` as const;

/** Errors of a request that follows its agent to a remote site. */
export const siteErrors = ['siteUnreachable', 'siteRefuses', 'siteAnswerInvalid'] as const;

/** The time limit of a request. */
export const TtlMs = between(1, limits.taskTtlMsMax);

/** An operation that the agent's host answers. */
export const atHost = { agent: Id, ttlMs: TtlMs };

/** The instance that answers for an agent on this node: its branch, if it has one. */
export const instanceOf = ({ autonomy, hosting }: AgentServices, agent: string): Instance | undefined =>
  autonomy.instance(agent) ?? hosting.get(agent);

/** Marks the answer of a branch. */
export const provisional = {
  provisional: omittable(flag('a branch answered, which has yet to be reconciled')),
  branch: omittable(text()),
};

/** `NamedRequest` */
export const namedRequest = { request: optional(textUpTo(256)), contentHash: optional(whole()) };

/** `DeletionConsent` */
export const consent = {
  force: optional(flag('`true`: deletes agents even if `workUnfinished` would refuse that')),
  along: optional(Type.Array(Id, { maxItems: deletionLimits.agentsMax })),
};

export const topics = (description: string) =>
  Type.Immutable(Type.Array(Id, { maxItems: limits.topicsOfAgentMax, description }));

const { sourceBytesMax } = limits;

/** `CodeSpec` */
export const codeFields = {
  source: optional(where(Type.String(), ({ length }) => length <= sourceBytesMax, `at most ${sourceBytesMax} bytes`)),
  /** A name, never a path: each node's operator maps the name to a file. */
  interpreter: optional(
    Type.String({
      pattern: interpreterPattern.source,
      description: 'of a `process`: program that runs `source`, such as `python3`; nodes need `interpreter:<name>`',
    }),
  ),
  container: optional(
    checkedBy<ContainerSpec>((spec) => {
      const wrong = whatIsWrongWithContainer(spec);
      return wrong === undefined ? undefined : `container: ${wrong}`;
    }),
  ),
  remote: optional(Type.Literal(true)),
};

export function codeRule({ source, interpreter, container, remote }: CodeSpec): string | undefined {
  if (interpreter !== undefined && source === undefined)
    return 'interpreter: the name of a program, beside the source that it runs';
  if (remote !== undefined && (container ?? source) !== undefined) return 'remote: true, without any code';
  if (container !== undefined && source !== undefined) return 'container: give a container or a source, not both';
  return undefined;
}

const isCapabilityName = (name: unknown): boolean =>
  typeof name === 'string' && name.length <= 128 && isCapability(name);

/** `AgentSpec`, with the code for a new type. */
export const specFields = {
  agentType: Id,
  ...codeFields,
  /** `source` is built into the program: a type that the cluster knows keeps its own code. */
  builtin: optional(flag()),
  strategy: textUpTo(128),
  holders: between(1, limits.holdersMax),
  topics: optional(topics('topics that the agents subscribe to')),
  partition: optional(
    Type.Enum([...partitions], {
      description: 'without a majority an agent waits (`fenced`, the default) or continues as a branch (`autonomous`)',
    }),
  ),
  together: optional(flag('places the agents only when there is room for all of them')),
  priority: optional(
    between(0, limits.agentPriorityMax, `higher ones are placed first; ${agentPriorityDefault} when omitted`),
  ),
  preempts: optional(flag('may displace less important agents when no node has room')),
  constraints: optional(checkedBy<Constraints>(whatIsWrongWithConstraints)),
  capabilities: checkedBy<string[]>((names) =>
    isListOf(names, 64, isCapabilityName)
      ? undefined
      : 'capability: at most 64 names, each perhaps with a version of numbers, as in gpu>=2.1',
  ),
};

export function notManagedRule(field: string, name: string): string | undefined {
  const reason = whyManaged(name);
  return reason && `${field}: ${reason}`;
}

/** `name`: that of the agents or of their group. */
export function specRule(spec: AgentSpec & CodeSpec, name: string | undefined): string | undefined {
  const reserved = whyReserved(spec.agentType, name);
  if (reserved !== undefined) return `name: ${reserved}`;
  if (spec.together && spec.preempts) return 'preemption: not possible for agents that are placed together';
  return codeRule(spec);
}
