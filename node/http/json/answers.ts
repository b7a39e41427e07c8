import { Type } from 'typebox';
import { eventLevels } from '../../kernel/model/event-codes.ts';
import { modules } from '../../modules.ts';
import { ConstraintsBody } from './constraints-json.ts';
import { codeOf, flag, list, mapOf, number, orNull, text } from './fields.ts';
import { HomeLineAnswer } from './home-line-json.ts';
import { errorOrder, eventOrder, inOrder } from './published-order.ts';
import { SiteFields } from './site-move-json.ts';

// The schemas of what `views.ts` makes, for the OpenAPI document and `conclave api`. Those with a title are listed by it,
// and referred to.

const StepName = { epoch: number(), sequence: number() };

export const LeaderAnswer = Type.Object(
  { id: text(), name: text(), admin: text('address of its HTTP API'), term: number() },
  { title: 'Leader' },
);

export const DrainAnswer = Type.Object(
  {
    stopping: flag('the node was asked to stop, and leaves when the drain is done or overdue'),
    deadline_ms: orNull(number()),
    overdue: flag(),
    done: flag('the node may be switched off'),
    agents: number('agents that are still there'),
    states: number('agents of which the node keeps a replica that other nodes have to take over'),
    waits_for: list(text(), 'reasons'),
    kept: list(
      text(),
      'what stays there: replicas that no other node can take while the rest is a majority without them, and forks of which the node has the only copy',
    ),
  },
  { title: 'Drain' },
);

export const NodeAnswer = Type.Object(
  {
    id: text(),
    name: text(),
    admin: text('address of its HTTP API'),
    plain_api: flag('its API is bound to more than the loopback interface, without HTTPS'),
    confinement: orNull(
      Type.Object({
        mechanism: text('`landlock` with its ABI, `bubblewrap`, `seatbelt`, `seccomp` or `none`'),
        gaps: list(text(), "what users' code can still reach: `files`, `processes`, `sockets`, `signals`"),
      }),
      'how the node confines agents and flows; `null`: its last start was of an earlier release',
    ),
    program: orNull(
      Type.Object({
        version: text(),
        build: orNull(text(), "beginning of the hash of the program's files"),
        formats: Type.Object(
          { wire: number(), disk: number(), log: number() },
          { description: 'the newest formats that the program knows' },
        ),
      }),
      "that of the node's last start; `null` until the answering node has heard of it",
    ),
    addresses: list(text(), 'where other nodes reach it'),
    site: text(),
    machine: text(),
    capabilities: list(text()),
    membership: Type.Enum(['alive', 'dead', 'left'], {
      description: 'according to the log, which forgets nodes that are gone for a day',
    }),
    removed: flag('whether an operator has removed it for good; it is listed as `left` for a day'),
    reachable: flag('whether the answering node can reach it'),
    status: Type.Enum(['registering', 'active', 'inactive', 'draining', 'left'], {
      description: '`membership` and `reachable` together',
    }),
    voter: flag(),
    voter_reason: orNull(text(), 'why the node votes; only the leader knows why a node does not'),
    leader: flag(),
    agents: number(),
    agents_max: number(),
    labels: mapOf(text()),
    taints: list(text()),
    dedicated: list(text(), 'the only types of agents that the node takes; empty: all'),
    resources: mapOf(number(), 'what the node offers: cores of `cpu`, MB of `memory`, and others'),
    reserved: mapOf(number(), 'what the log has given to agents'),
    drain: orNull(DrainAnswer),
    load: orNull(
      Type.Object({
        cpu: number('share of one core'),
        memory_bytes: number(),
        loop_delay_ms: number(),
        tasks_per_s: number(),
        queue_depth: number(),
      }),
    ),
    health: orNull(
      Type.Object({
        score: number('0 to 100; higher is better'),
        degraded_since_ms: orNull(number(), '`null` while the node gets new agents'),
        reason: text(),
      }),
      'only the leader knows it',
    ),
    exit: orNull(
      Type.Object({ code: number(), reason: text(), at_ms: number() }),
      "why the node's process ended, if it could report that",
    ),
  },
  { title: 'Node' },
);

export const NodeDrainAnswer = Type.Object({
  id: text(),
  name: text(),
  status: NodeAnswer.properties.status,
  drain: orNull(DrainAnswer),
});

const decision = {
  strategy: text(),
  node: orNull(text(), 'the chosen node'),
  ranked: list(Type.Object({ node: text(), name: text(), score: number(), why: text() }), 'best first'),
  rejected: list(
    Type.Object({
      node: text(),
      name: text(),
      reason: text(),
      hint: orNull(text(), 'what would have to change'),
    }),
    'if no node can take the agent, those that need the least change come first',
  ),
  omitted: Type.Object({ ranked: number(), rejected: number() }, { description: 'nodes beyond 16 of each list' }),
  rejections: mapOf(number(), 'with more than 64 nodes: rejected nodes that are not listed, by reason'),
  rejections_text: text('the same in words'),
  ordered: flag('an operator named the node'),
};

export const DecisionAnswer = Type.Object(
  {
    ...decision,
    containers: Type.Optional(
      Type.Object(decision, {
        description: 'only for a remote agent: the same for its container, which is chosen first',
      }),
    ),
  },
  { title: 'Decision' },
);

export const MigrationAnswer = Type.Object(
  {
    phase: Type.Enum(['preparing', 'switching'], {
      description: '`preparing`: the agent answers at the old node; `switching`: its tasks wait for the new one',
    }),
    target: text(),
    target_name: orNull(text()),
    container_name: Type.Optional(text('only for a remote agent: its container after the move')),
    reason: text(),
    since: number('log index'),
    since_ms: number(),
    bytes_copied: orNull(number()),
    bytes: orNull(number(), 'size of the state'),
    waits_for_task: orNull(text(), 'the task that has to end before the switch'),
  },
  { title: 'Migration' },
);

const branch = {
  fork: text('name of the fork, if the branch is kept as one'),
  branch: text(),
  number: number(),
  base: Type.Object(StepName, { description: 'the last step that it shares with the majority' }),
  sequence: number('its last step'),
  host: text(),
  keepers: list(text(), 'nodes that have a copy'),
  since_ms: number(),
  until_ms: number(),
  tasks: number(),
  main_steps: orNull(number(), 'steps that the majority had taken at the end of the branch'),
  outcome: orNull(Type.Enum(['fastForwarded', 'merged', 'contained', 'forked'])),
  reason: orNull(text()),
};
export const BranchAnswer = Type.Object(branch, { title: 'Branch' });

const FailuresAnswer = Type.Object({
  holders: number(),
  reachable: number('holders that the answering node can reach'),
  caught_up: number(),
  disks: number(
    'how many holders may lose their disks at once without losing acknowledged steps or the automatic recovery',
  ),
  unreachable: number('how many holders may be unreachable while the agent still answers'),
  text: text(),
  age_ms: number("age of the host's report"),
});

const StuckAnswer = Type.Object({
  since_ms: number(),
  missing: list(Type.Object({ node: text(), name: text() })),
  survivors: list(
    Type.Object({ node: text(), name: text(), ...StepName, age_ms: number() }),
    'the step that each remaining holder keeps, best first',
  ),
  last: orNull(
    Type.Object({
      ...StepName,
      age_ms: number('age of this knowledge'),
      idle_ms: number('time without a later step'),
    }),
    'the last step that is known to have been acknowledged',
  ),
});

const loss = {
  from: text('the node whose replica the agent continues from'),
  ...StepName,
  missing: list(text()),
  lost: orNull(number(), 'the least number of acknowledged steps that are lost'),
  known_age_ms: orNull(number(), 'age of that knowledge'),
  at_ms: orNull(number()),
};
export const LossAnswer = Type.Object(loss);

export const WaitsAnswer = Type.Object({
  host: text(),
  host_name: text(),
  left_ms: number(),
  text: text(),
});
const waits = orNull(WaitsAnswer, 'an earlier host that may not know of the recovery yet, and delays the placement');

export const AgentAnswer = Type.Object(
  {
    id: text(),
    type: text(),
    strategy: text(),
    status: Type.Enum(['pending', 'recovering', 'active', 'crash_looping', 'paused', 'unknown'], {
      description:
        '`pending`: on no node; `recovering`: placed, and not answering yet; `paused`: restored, and waits for its resumption or a secret; `unknown`: at a site without a link',
    }),
    host: orNull(text()),
    host_name: orNull(text()),
    remote: flag('it runs in a registered container, and its host keeps its state'),
    container: orNull(text(), 'id of that container'),
    container_name: orNull(text()),
    epoch: number(),
    holders: list(text(), 'nodes that keep its state'),
    holders_wanted: number(),
    topics: list(text()),
    capabilities: list(text()),
    constraints: ConstraintsBody,
    decision: orNull(DecisionAnswer, 'the one that placed the agent'),
    reason: text('why the agent is on its node, or on none'),
    migration: orNull(MigrationAnswer, 'the current move'),
    migration_end: orNull(
      Type.Object({ since: number(), cancelled: flag(), reason: text() }),
      'the last move that failed',
    ),
    partition: Type.Enum(['fenced', 'autonomous']),
    runtime: Type.Optional(text('only of an agent that keeps runs (`flows`) or large values (`blobs`)')),
    branches: list(BranchAnswer, 'what the agent did on sides without a majority'),
    version: number("version of its type's code"),
    crash_loop: orNull(
      Type.Object({
        failures: number('in a row'),
        reason: text('of the last failure'),
        since: number('log index'),
        since_ms: number(),
        next_ms: number('time of the next try'),
      }),
    ),
    failures: orNull(
      FailuresAnswer,
      'how many failures the agent tolerates now; `null` while it does not answer, and on nodes that are neither the leader nor its host: ask with `?consistency=leader`',
    ),
    state_bytes: orNull(number(), 'size of its state; known where `failures` are'),
    state_bytes_max: orNull(number()),
    ...SiteFields.properties,
    stuck: orNull(
      StuckAnswer,
      'a majority of the holders is missing for 5 s, so that no node can know which step was acknowledged last',
    ),
    loss: orNull(LossAnswer, 'the last recovery for which an operator accepted a loss'),
    waits,
    priority: number(),
    preempt: flag(),
  },
  { title: 'Agent' },
);

export const RecoveryAnswer = Type.Object({ agent: text(), text: text(), ...loss, waits });

export const StatusAnswer = Type.Object({
  cluster: text(),
  mode: Type.Enum(['quorum', 'autonomous'], {
    description: '`autonomous`: the node hears no leader with a majority',
  }),
  self: text('the node that answers'),
  log_version: orNull(number(), 'the cluster version, which the program of every member has to know'),
  leader: orNull(LeaderAnswer),
  nodes: list(NodeAnswer),
  agents: list(AgentAnswer),
  home: Type.Optional(HomeLineAnswer),
  paused: Type.Optional(text('only in a restored cluster that is paused: why, and how to go on')),
  autonomy: orNull(
    Type.Object({
      since_ms: number(),
      acting_manager: text(),
      nodes: list(text(), 'those of this side'),
      agents: list(
        Type.Object({
          agent: text(),
          branch: orNull(text()),
          host: orNull(text()),
          keepers: list(text()),
          tasks: number(),
          reason: text('only the acting manager knows why an agent does not run'),
        }),
        'the autonomous agents',
      ),
    }),
    'the side without a majority to which the node belongs',
  ),
  index: number('log index of the answer'),
});

export const provisional = {
  provisional: Type.Optional(flag('a branch answered, which has yet to be reconciled')),
  branch: Type.Optional(text()),
};
const encoding = Type.Enum(['json', 'base64'], { description: '`base64`: the bytes are not JSON' });

export const StateAnswer = Type.Object({
  agent: text(),
  ...StepName,
  ...provisional,
  encoding,
  state: Type.Unknown(),
});

export const ForkAnswer = Type.Object({
  agent: text(),
  ...branch,
  letters: list(
    Type.Object({
      to: text(),
      key: text(),
      priority: number(),
      task: Type.Unknown(),
      reply: Type.Optional(Type.Unknown()),
    }),
    'messages of its tasks, which were never sent',
  ),
  timers: list(
    Type.Object({ name: text(), at_ms: number(), every_ms: orNull(number()), task: Type.Unknown() }),
    'timers of its tasks: at most 64, and 512 KiB of messages and timers',
  ),
  timers_taken_back: list(text()),
  encoding,
  base_state: Type.Unknown({ description: 'the state from which the branch began' }),
  state: Type.Unknown(),
});

export const TaskAnswer = Type.Object(
  {
    agent: text(),
    task: text(),
    ...provisional,
    encoding: Type.Optional(Type.Literal('base64', { description: 'the result is not JSON' })),
    result: Type.Unknown(),
  },
  { title: 'Result' },
);

export const TasksAnswer = Type.Object({
  agent: text(),
  running: orNull(Type.Object({ task: text(), for_ms: number() })),
  waiting: number('number of waiting tasks'),
  first: list(
    Type.Object({
      task: text(),
      priority: number(),
      key: text(),
      door: orNull(text(), 'entry node where the task waits behind others with its key; `null` at the host'),
      door_name: orNull(text()),
    }),
    'the next 100',
  ),
  silent_nodes: number('nodes that did not report their waiting tasks within half a second'),
  set_aside: list(
    Type.Object({ task: text(), tries: number(), reason: text(), bytes: number() }),
    'dead-lettered tasks',
  ),
  mean_task_ms: number(),
});

const nodeOnly = '; only the node that saw it has it';

export const EventAnswer = Type.Object(
  {
    index: number(
      'log index; 0: only this node saw the event, or it is not in the log yet, and it has no `id` in the stream',
    ),
    at_ms: orNull(number(), '`null` where an earlier version did not record it'),
    level: Type.Enum([...eventLevels], {
      description: '`error`: an operator must act; `warn`: an operator should look; `info`: useful later',
    }),
    kind: codeOf(
      inOrder(modules.events, eventOrder).map(([code, { level, scope, meaning }]) => [
        code,
        `${level}: ${meaning}${scope === 'node' ? nodeOnly : ''}`,
      ]),
      'stable',
    ),
    text: text(),
    details: mapOf(Type.Unknown()),
  },
  { title: 'Event' },
);

const inHttp = inOrder(modules.errors, errorOrder).filter(([, { status }]) => status > 0);

export const ErrorAnswer = Type.Object(
  {
    error: Type.Object({
      code: codeOf(
        inHttp.map(([code, { status, meaning }]) => [code, `${status}: ${meaning}`]),
        'stable',
      ),
      message: text('what was wrong, what is unchanged and what to do'),
      details: mapOf(Type.Unknown(), 'for programs'),
    }),
  },
  { title: 'Error' },
);

const { message, details } = ErrorAnswer.properties.error.properties;

export const ProblemAnswer = Type.Object(
  {
    type: text('`about:blank`'),
    title: text('name of the status'),
    status: number(),
    detail: message,
    code: text('as in `Error`'),
    details,
  },
  { title: 'Problem', description: 'An error as in RFC 9457, for a client that accepts `application/problem+json`' },
);
