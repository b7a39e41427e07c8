import { type Static, Type } from 'typebox';
import { interpreterPattern } from '../../agents/model/agent-type.ts';
import { agents } from '../../agents/module.ts';
import { ConstraintsBody } from '../../agents/operations/answers.ts';
import { publicKeyPattern } from '../../kernel/model/keys.ts';
import { taskPriorityDefault } from '../../kernel/model/settings.ts';
import { defaulted, described, Id, patternWords } from '../../kernel/schema.ts';

// The bodies that have a form of their own. A field that an operation takes as it is has the schema of that operation.

const deploy = agents.operations.deploy.fields;
const group = agents.operations.setGroup.fields;
const upgrade = agents.operations.upgrade.fields;
const task = agents.operations.task.fields;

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

const capabilities = (description: string) =>
  Type.Array(Type.String({ minLength: 1, maxLength: 128 }), { maxItems: 64, description });
export const ttlMsDefault = 30_000;
export const holdersDefault = 3;
const aboutHolders = 'number of nodes that keep a replica of the state';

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
  interpreter: deploy.interpreter,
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
  topics: deploy.topics,
  partition: deploy.partition,
  together: deploy.together,
  priority: deploy.priority,
  preempt: deploy.preempts,
};

/** Unknown fields are ignored, because requests in the format of the earlier system have more fields. */
export const DeployBody = Type.Object(
  {
    agent_type: described(deploy.agentType, 'type of the agents, which names their code'),
    deployment_strategy: Type.Optional(StrategyBody),
    name: deploy.name,
    count: defaulted(deploy.count, 1, 'number of agents'),
    capabilities: Type.Optional(capabilities('what a node must offer, also with versions: `gpu>=2`')),
    /** The earlier system's name for `capabilities`. */
    required_capabilities: Type.Optional(capabilities('the same as `capabilities`; both are joined')),
    holders: defaulted(deploy.holders, holdersDefault, aboutHolders),
    ...code,
    isolation: deploy.isolation,
    ids_kept_ms: deploy.idsKeptMs,
    preferred_container: Type.Optional(
      Type.Union([Type.String({ maxLength: 256 }), Type.Null()], {
        description: 'of `remote` agents: id or name of the container that gets them as long as it can take them',
      }),
    ),
    protocol: deploy.protocol,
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
    type: Type.Optional(described(group.agentType, 'type of the agents; needed, unless `replicas` stands alone')),
    replicas: group.replicas,
    // There are no defaults, because a missing field means that the group keeps its value.
    strategy: Type.Optional(StrategyBody),
    capabilities: Type.Optional(capabilities('what a node must offer, also with versions: `gpu>=2`')),
    holders: Type.Optional(described(group.holders, `${aboutHolders}; ${holdersDefault} when omitted`)),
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
  max_failures: upgrade.maxFailures,
  settle_ms: upgrade.settleMs,
});
export type UpgradeBody = Static<typeof UpgradeBody>;

const TtlMs = defaulted(task.ttlMs, ttlMsDefault, 'how long the client waits for the result');

export const TaskBody = Type.Object({
  id: Type.Optional(
    described(Id, 'id, by which the task takes effect once; the `Idempotency-Key` or a new one when omitted'),
  ),
  payload: Type.Unknown({ description: 'any JSON of at most 16 MiB' }),
  ttl_ms: TtlMs,
  priority: defaulted(task.priority, taskPriorityDefault, 'higher ones run first'),
  key: task.key,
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
  wait: agents.operations.migrate.fields.wait,
});
export type MigrateBody = Static<typeof MigrateBody>;
