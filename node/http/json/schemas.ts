import { type Static, Type } from 'typebox';
import { isolations, partitions } from '../../agents/model/agent-spec.ts';
import { interpreterPattern } from '../../agents/model/agent-type.ts';
import { ConstraintsBody } from '../../agents/operations/answers.ts';
import { topics } from '../../agents/operations/fields.ts';
import { consistencies } from '../../kernel/interface/operation.ts';
import { publicKeyPattern } from '../../kernel/model/keys.ts';
import { agentPriorityDefault, limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { Id, patternWords } from '../../kernel/schema.ts';

/** Strategy of agents that name none. */
export const strategyDefault = 'least_loaded';

const name = { minLength: 1, maxLength: 128 };

/**
 * The name of a strategy, or several strategies with weights: as text, `least_loaded=0.7,affinity_based=0.3`, or as an
 * object.
 */
export const StrategyBody = Type.Union(
  [Type.String(name), Type.Record(Type.String(name), Type.Number({ exclusiveMinimum: 0 }), { minProperties: 1 })],
  {
    description:
      'placement strategy, or several with weights, as `least_loaded=0.7,affinity_based=0.3` or `{"least_loaded": 0.7, …}`',
  },
);

export const strategyText = (strategy: string | Readonly<Record<string, number>>): string =>
  typeof strategy === 'string'
    ? strategy
    : Object.entries(strategy)
        .map(([each, weight]) => `${each}=${weight}`)
        .join(',');

/** Names of agents, types, tasks and nodes. */
export const idPattern = '^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$';
export const numberPattern = '^[0-9]{1,15}$';
export const limitPattern = '^([1-9][0-9]{0,2}|1000)$';

for (const [pattern, words] of [
  [publicKeyPattern.source, 'an Ed25519 public key: the line between the two markers of its PEM'],
  [interpreterPattern.source, '1 to 63 letters, digits and "._+-", beginning with a letter or digit'],
  [numberPattern, 'a whole number of at most 15 digits'],
  [limitPattern, 'a whole number from 1 to 1000'],
] as const)
  patternWords.set(pattern, words);

export { patternWords };

const idOf = (description: string) => Type.String({ pattern: idPattern, description });
const capabilities = (description: string) =>
  Type.Array(Type.String({ minLength: 1, maxLength: 128 }), { maxItems: 64, description });
export const ttlMsDefault = 30_000;
export const holdersDefault = 3;

export const NodeParams = Type.Object({ node: Id });
export type NodeParams = Static<typeof NodeParams>;

/** The code of a type. */
const code = {
  source: Type.Optional(
    Type.String({
      minLength: 1,
      description:
        'code of the type, one text of at most 256 KiB, or a reference to a blob from POST /api/v1/blobs, as //conclave:code {"blob":"<hash>"}; without it, the code that the cluster or node has',
    }),
  ),
  runtime: Type.Optional(
    Type.Enum(['worker', 'process', 'container', 'remote'], {
      description: 'what runs the agents; `worker` when omitted; `remote`: a registered container, which has the code',
    }),
  ),
  interpreter: Type.Optional(
    Type.String({
      pattern: interpreterPattern.source,
      description: 'of a `process`: program that runs `source`, such as `python3`; nodes need `interpreter:<name>`',
    }),
  ),
  /** Checked by `readContainerSpec`, whose errors name the invalid field. */
  container: Type.Optional(
    Type.Unknown({
      description:
        'of a `container`, in place of `source`: `image`, `command`, `memory_mb`, `cpus`, `pids`, `env`; nodes need `container:<image>`',
    }),
  ),
};

/** What deployments and groups declare about their agents in the same way. */
const options = {
  constraints: Type.Optional(ConstraintsBody),
  topics: Type.Optional(topics('topics that the agents subscribe to')),
  partition: Type.Optional(
    Type.Enum([...partitions], {
      description: 'without a majority an agent waits (`fenced`, the default) or continues as a branch (`autonomous`)',
    }),
  ),
  together: Type.Optional(Type.Boolean({ description: 'places the agents only when there is room for all of them' })),
  priority: Type.Optional(
    Type.Integer({
      minimum: 0,
      maximum: limits.agentPriorityMax,
      description: `higher ones are placed first; ${agentPriorityDefault} when omitted`,
    }),
  ),
  preempt: Type.Optional(Type.Boolean({ description: 'may displace less important agents when no node has room' })),
};

/** Unknown fields are ignored, because requests in the format of the earlier system have more fields. */
export const DeployBody = Type.Object(
  {
    agent_type: idOf('type of the agents, which names their code'),
    deployment_strategy: Type.Optional(StrategyBody),
    name: Type.Optional(
      idOf('name of one agent; several are called `name-1`, `name-2`, …; the type and a number when omitted'),
    ),
    count: Type.Integer({
      minimum: 1,
      maximum: limits.deployCountMax,
      default: 1,
      description: 'number of agents',
    }),
    capabilities: Type.Optional(capabilities('what a node must offer, also with versions: `gpu>=2`')),
    /** The earlier system's name for `capabilities`. */
    required_capabilities: Type.Optional(capabilities('the same as `capabilities`; both are joined')),
    holders: Type.Integer({
      minimum: 1,
      maximum: limits.holdersMax,
      default: holdersDefault,
      description: 'number of nodes that keep a replica of the state',
    }),
    ...code,
    isolation: Type.Optional(
      Type.Enum([...isolations], {
        description: 'of a `worker`: a thread for each `agent`, or threads that the agents of the `type` share',
      }),
    ),
    preferred_container: Type.Optional(
      Type.Union([Type.String({ maxLength: 256 }), Type.Null()], {
        description: 'of `remote` agents: id or name of the container that gets them as long as it can take them',
      }),
    ),
    protocol: Type.Optional(
      Type.Enum(['conclave', 'earlier'], {
        description: 'of `remote` agents: only containers of this protocol get them',
      }),
    ),
    config: Type.Optional(
      Type.Unknown({ description: 'of `remote` agents: JSON of at most 8 KiB, which they get as `context.config`' }),
    ),
    ...options,
  },
  { title: 'Deployment' },
);
export type DeployBody = Static<typeof DeployBody>;

/** The declaration of a group. With `replicas` alone, all its other settings stay. */
export const GroupBody = Type.Object(
  {
    type: Type.Optional(idOf('type of the agents; needed, unless `replicas` stands alone')),
    replicas: Type.Integer({
      minimum: 0,
      maximum: limits.deployCountMax,
      description: 'number of agents; alone, it scales the group and changes nothing else',
    }),
    // There are no defaults, because a missing field means that the group keeps its value.
    strategy: Type.Optional(StrategyBody),
    capabilities: Type.Optional(capabilities('what a node must offer, also with versions: `gpu>=2`')),
    holders: Type.Optional(
      Type.Integer({
        minimum: 1,
        maximum: limits.holdersMax,
        description: `number of nodes that keep a replica of the state; ${holdersDefault} when omitted`,
      }),
    ),
    ...options,
    ...code,
  },
  { additionalProperties: false },
);
export type GroupBody = Static<typeof GroupBody>;

export const CodeBody = Type.Object(code);
export type CodeBody = Static<typeof CodeBody>;

/** Either new code, in the same fields as in a deployment, or `previous` for the version before. */
export const UpgradeBody = Type.Object({
  ...code,
  previous: Type.Optional(
    Type.Boolean({ description: '`true`, in place of code: the version before the present one' }),
  ),
  max_failures: Type.Optional(
    Type.Integer({
      minimum: 0,
      maximum: limits.rolloutFailuresMax,
      description: 'failures that each agent may have while it is watched; 2 when omitted',
    }),
  ),
  settle_ms: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: limits.settleMsMax,
      description: 'how long each agent has to run before the next one is upgraded; 10000 when omitted',
    }),
  ),
});
export type UpgradeBody = Static<typeof UpgradeBody>;

const TtlMs = Type.Integer({
  minimum: 1,
  maximum: limits.taskTtlMsMax,
  default: ttlMsDefault,
  description: 'how long the client waits for the result',
});

export const TaskBody = Type.Object({
  id: Type.Optional(idOf('id, by which the task takes effect once; the `Idempotency-Key` or a new one when omitted')),
  payload: Type.Unknown({ description: 'any JSON of at most 256 KiB' }),
  ttl_ms: TtlMs,
  priority: Type.Integer({
    minimum: 0,
    maximum: limits.taskPriorityMax,
    default: taskPriorityDefault,
    description: 'higher ones run first',
  }),
  key: Type.Optional(idOf('tasks with the same key run one after the other')),
});
export type TaskBody = Static<typeof TaskBody>;

export const RetryBody = Type.Object({ ttl_ms: TtlMs });
export type RetryBody = Static<typeof RetryBody>;

export const MigrateBody = Type.Object({
  target: Type.Optional(
    Type.String({ minLength: 1, maxLength: 128, description: 'id, name or end of the id of the node' }),
  ),
  container: Type.Optional(
    Type.Union([Type.String({ minLength: 1, maxLength: 128 }), Type.Literal(true)], {
      description: 'for a remote agent, in place of `target`: id or name of the container, or `true` for any other one',
    }),
  ),
  site: Type.Optional(
    Type.String({ minLength: 1, maxLength: 128, description: 'in place of `target`: a remote site' }),
  ),
  home: Type.Optional(Type.Literal(true, { description: 'in place of `target`: from a remote site to this cluster' })),
  wait: Type.Optional(Type.Boolean({ description: '`false`: answers at once, and not when the agent has moved' })),
});
export type MigrateBody = Static<typeof MigrateBody>;

export const numberText = (description: string) => Type.String({ pattern: numberPattern, description });
const Consistency = Type.Enum([...consistencies], { description: 'how fresh the answer must be' });

/** The one confirmation of every request that deletes agents. */
export const ForceQuery = Type.Object({
  force: Type.Optional(
    Type.Enum(['true', 'false'], { description: '`true`: deletes agents even if `workUnfinished` would refuse that' }),
  ),
});
export type ForceQuery = Static<typeof ForceQuery>;

export const GroupWriteQuery = Type.Object({
  ...ForceQuery.properties,
  'if-replicas': Type.Optional(
    numberText(
      'number of replicas that the client believes the group to have; 0: no group. If that has changed, a request for fewer agents is refused, and the details of `groupChanged` have the present `replicas`',
    ),
  ),
});
export type GroupWriteQuery = Static<typeof GroupWriteQuery>;

export const ReadQuery = Type.Object({ consistency: Type.Optional(Consistency) });
export type ReadQuery = Static<typeof ReadQuery>;
