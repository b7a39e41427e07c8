import { type Static, Type } from 'typebox';
import { asIs, described, flag, list, mapOf, number, omittable, optional, text } from '../../kernel/schema.ts';

// How the HTTP API shows an agent. OpenAPI lists a schema with a title once, and refers to it.

export const stepFields = { epoch: number(), sequence: number() };

const Affinity = Type.Object(
  {
    kind: Type.Enum(['type', 'agent', 'node', 'site', 'label']),
    to: Type.String({ minLength: 1, maxLength: 128 }),
    weight: Type.Integer({ minimum: -100, maximum: 100, default: 50 }),
    required: Type.Boolean({ default: false }),
  },
  { additionalProperties: false },
);

/** The placement constraints of agents in the API's format. The core checks the amounts and the number of entries. */
export const ConstraintsBody = Type.Object(
  {
    resources: Type.Optional(Type.Record(Type.String(), Type.Number({ exclusiveMinimum: 0 }))),
    ports: Type.Optional(Type.Array(Type.Integer())),
    tolerations: Type.Optional(Type.Array(Type.String())),
    affinities: Type.Optional(Type.Array(Affinity)),
    spread: Type.Optional(
      Type.Object({ skew_max: Type.Optional(Type.Integer({ minimum: 1 })) }, { additionalProperties: false }),
    ),
    per_node_max: Type.Optional(Type.Integer({ minimum: 1 })),
  },
  {
    additionalProperties: false,
    description: 'further requirements: resources, ports, tolerations, affinities, spread',
  },
);
export type ConstraintsBody = Static<typeof ConstraintsBody>;

const decision = {
  strategy: text(),
  node: optional(text('the chosen node')),
  ranked: list(Type.Object({ node: text(), name: text(), score: number(), why: text() }), 'best first'),
  rejected: list(
    Type.Object({
      node: text(),
      name: text(),
      reason: text(),
      hint: optional(text('what would have to change')),
    }),
    'if no node can take the agent, those that need the least change come first',
  ),
  omitted: Type.Object({ ranked: number(), rejected: number() }, { description: 'nodes beyond 16 of each list' }),
  rejections: mapOf(number(), 'with more than 64 nodes: rejected nodes that are not listed, by reason'),
  rejectionsText: text('the same in words'),
  ordered: flag('an operator named the node'),
};

export const DecisionAnswer = Type.Object(
  {
    ...decision,
    containers: omittable(
      Type.Object(decision, {
        description: 'only for a remote agent: the same for its container, which is chosen first',
      }),
    ),
  },
  { title: 'Decision' },
);

const MigrationAnswer = Type.Object(
  {
    phase: Type.Enum(['preparing', 'switching'], {
      description: '`preparing`: the agent answers at the old node; `switching`: its tasks wait for the new one',
    }),
    target: text(),
    targetName: optional(text()),
    containerName: omittable(text('only for a remote agent: its container after the move')),
    reason: text(),
    since: number('log index'),
    sinceMs: number(),
    bytesCopied: optional(number()),
    bytes: optional(number('size of the state')),
    waitsForTask: optional(text('the task that has to end before the switch')),
  },
  { title: 'Migration' },
);

export const branchFields = {
  fork: text('name of the fork, if the branch is kept as one'),
  branch: text(),
  number: number(),
  base: Type.Object(stepFields, { description: 'the last step that it shares with the majority' }),
  sequence: number('its last step'),
  host: text(),
  keepers: list(text(), 'nodes that have a copy'),
  sinceMs: number(),
  untilMs: number(),
  tasks: number(),
  mainSteps: optional(number('steps that the majority had taken at the end of the branch')),
  outcome: optional(Type.Enum(['fastForwarded', 'merged', 'contained', 'forked'])),
  reason: optional(text()),
};
export const BranchAnswer = Type.Object(branchFields, { title: 'Branch' });

const FailuresAnswer = Type.Object({
  holders: number(),
  reachable: number('holders that the answering node can reach'),
  caughtUp: number(),
  disks: number(
    'how many holders may lose their disks at once without losing acknowledged steps or the automatic recovery',
  ),
  unreachable: number('how many holders may be unreachable while the agent still answers'),
  text: text(),
  ageMs: number("age of the host's report"),
});

const StuckAnswer = Type.Object({
  sinceMs: number(),
  missing: list(Type.Object({ node: text(), name: text() })),
  survivors: list(
    Type.Object({ node: text(), name: text(), ...stepFields, ageMs: number() }),
    'the step that each remaining holder keeps, best first',
  ),
  last: optional(
    described(
      Type.Object({
        ...stepFields,
        ageMs: number('age of this knowledge'),
        idleMs: number('time without a later step'),
      }),
      'the last step that is known to have been acknowledged',
    ),
  ),
});

const loss = {
  from: text('the node whose replica the agent continues from'),
  ...stepFields,
  missing: list(text()),
  lost: optional(number('the least number of acknowledged steps that are lost')),
  knownAgeMs: optional(number('age of that knowledge')),
  atMs: optional(number()),
};
const LossAnswer = Type.Object(loss);

const WaitsAnswer = Type.Object({
  host: text(),
  hostName: text(),
  leftMs: number(),
  text: text(),
});
const waits = optional(
  described(WaitsAnswer, 'an earlier host that may not know of the recovery yet, and delays the placement'),
);

export const AgentAnswer = Type.Object(
  {
    id: text(),
    type: text(),
    strategy: text(),
    status: Type.Enum(['pending', 'recovering', 'active', 'crash_looping', 'paused', 'unknown'], {
      description:
        '`pending`: on no node; `recovering`: placed, and not answering yet; `paused`: restored, and waits for its resumption or a secret; `unknown`: at a site without a link',
    }),
    host: optional(text()),
    hostName: optional(text()),
    remote: flag('it runs in a registered container, and its host keeps its state'),
    container: optional(text('id of that container')),
    containerName: optional(text()),
    epoch: number(),
    holders: list(text(), 'nodes that keep its state'),
    holdersWanted: number(),
    topics: list(text()),
    capabilities: list(text()),
    constraints: asIs(ConstraintsBody),
    decision: optional(described(DecisionAnswer, 'the one that placed the agent')),
    reason: text('why the agent is on its node, or on none'),
    migration: optional(described(MigrationAnswer, 'the current move')),
    migrationEnd: optional(
      described(Type.Object({ since: number(), cancelled: flag(), reason: text() }), 'the last move that failed'),
    ),
    partition: Type.Enum(['fenced', 'autonomous']),
    runtime: omittable(text('only of an agent that keeps runs (`flows`) or large values (`blobs`)')),
    branches: list(BranchAnswer, 'what the agent did on sides without a majority'),
    version: number("version of its type's code"),
    crashLoop: optional(
      Type.Object({
        failures: number('in a row'),
        reason: text('of the last failure'),
        since: number('log index'),
        sinceMs: number(),
        nextMs: number('time of the next try'),
      }),
    ),
    failures: optional(
      described(
        FailuresAnswer,
        'how many failures the agent tolerates now; `null` while it does not answer, and on nodes that are neither the leader nor its host: ask with `?consistency=leader`',
      ),
    ),
    stateBytes: optional(number('size of its state; known where `failures` are')),
    stateBytesMax: optional(number()),
    storedBytes: optional(number('about the size of one replica on disk; known where `failures` are')),
    // Only of an agent that has had to do with a remote site.
    site: omittable(
      Type.Object(
        { name: text(), cutSinceMs: optional(number('since when its line is cut')) },
        { description: "the remote site of the agent; the other fields are as of that site's last account" },
      ),
    ),
    siteMove: omittable(
      Type.Object(
        {
          id: number(),
          site: text(),
          direction: Type.Enum(['out', 'in'], { description: '`out`: from home to the site' }),
          phase: Type.Enum(['asking', 'sealing', 'copying', 'switching', 'aborting', 'done', 'failed', 'unknown'], {
            description: 'a move can be cancelled until it is `switching`',
          }),
          sinceMs: number(),
          reason: optional(text('why the move was aborted, or its end is `unknown`')),
        },
        { description: 'the latest move between home and a site' },
      ),
    ),
    sealed: omittable(
      Type.Object(
        { orphaned: flag('the other side is gone: cancel the move to run this copy, or delete it') },
        { description: 'this copy of the agent is stopped for a move between home and a site' },
      ),
    ),
    stuck: optional(
      described(
        StuckAnswer,
        'a majority of the holders is missing for 5 s, so that no node can know which step was acknowledged last',
      ),
    ),
    loss: optional(described(LossAnswer, 'the last recovery for which an operator accepted a loss')),
    waits,
    priority: number(),
    preempt: flag(),
  },
  { title: 'Agent' },
);

export const RecoveryAnswer = Type.Object({ agent: text(), text: text(), ...loss, waits });

export const ExplanationAnswer = Type.Object({
  agent: text(),
  status: AgentAnswer.properties.status,
  host: optional(text()),
  hostName: optional(text()),
  sinceMs: optional(number()),
  reason: text('why the agent is on its node, or on none'),
  text: text('why the agent stays, or what it waits for'),
  site: omittable(text('the remote site of the agent, whose decisions are not known here')),
  migration: optional(MigrationAnswer),
  decision: optional(described(DecisionAnswer, 'the one that placed the agent')),
  now: DecisionAnswer,
});
