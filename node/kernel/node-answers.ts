import { Type } from 'typebox';
import { AgentAnswer } from '../agents/operations/answers.ts';
import { timeoutProfileNames } from './model/settings.ts';
import { described, flag, list, mapOf, number, omittable, optional, text } from './schema.ts';

// How the HTTP API shows the cluster and its nodes.

const LeaderAnswer = Type.Object(
  { id: text(), name: text(), admin: text('address of its HTTP API'), term: number() },
  { title: 'Leader' },
);

const DrainAnswer = Type.Object(
  {
    stopping: flag('the node was asked to stop, and leaves when the drain is done or overdue'),
    deadlineMs: optional(number()),
    overdue: flag(),
    done: flag('the node may be switched off'),
    agents: number('agents that are still there'),
    states: number('agents of which the node keeps a replica that other nodes have to take over'),
    waitsFor: list(text(), 'reasons'),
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
    plainApi: flag('its API is bound to more than the loopback interface, without HTTPS'),
    confinement: optional(
      described(
        Type.Object({
          mechanism: text('`landlock` with its ABI, `bubblewrap`, `seatbelt`, `seccomp` or `none`'),
          gaps: list(text(), "what users' code can still reach: `files`, `processes`, `sockets`, `signals`"),
        }),
        'how the node confines agents and flows; `null`: its last start was of an earlier release',
      ),
    ),
    program: optional(
      described(
        Type.Object({
          version: text(),
          build: optional(text("beginning of the hash of the program's files")),
          formats: Type.Object(
            { wire: number(), disk: number(), log: number() },
            { description: 'the newest formats that the program knows' },
          ),
        }),
        "that of the node's last start; `null` until the answering node has heard of it",
      ),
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
    voterReason: optional(text('why the node votes; only the leader knows why a node does not')),
    leader: flag(),
    agents: number(),
    agentsMax: number(),
    labels: mapOf(text()),
    taints: list(text()),
    dedicated: list(text(), 'the only types of agents that the node takes; empty: all'),
    resources: mapOf(number(), 'what the node offers: cores of `cpu`, MB of `memory`, and others'),
    reserved: mapOf(number(), 'what the log has given to agents'),
    drain: optional(DrainAnswer),
    load: optional(
      Type.Object({
        cpu: number('share of one core'),
        memoryBytes: number(),
        loopDelayMs: number(),
        tasksPerS: number(),
        queueDepth: number(),
      }),
    ),
    health: optional(
      described(
        Type.Object({
          score: number('0 to 100; higher is better'),
          degradedSinceMs: optional(number('`null` while the node gets new agents')),
          reason: text(),
        }),
        'only the leader knows it',
      ),
    ),
    exit: optional(
      described(
        Type.Object({ code: number(), reason: text(), atMs: number() }),
        "why the node's process ended, if it could report that",
      ),
    ),
  },
  { title: 'Node' },
);

export const NodeDrainAnswer = Type.Object({
  id: text(),
  name: text(),
  status: NodeAnswer.properties.status,
  drain: optional(DrainAnswer),
});

export const StatusAnswer = Type.Object({
  cluster: text(),
  mode: Type.Enum(['quorum', 'autonomous'], {
    description: '`autonomous`: the node hears no leader with a majority',
  }),
  self: text('the node that answers'),
  logVersion: optional(number('the cluster version, which the program of every member has to know')),
  leader: optional(LeaderAnswer),
  nodes: list(NodeAnswer),
  agents: list(AgentAnswer),
  home: omittable(
    Type.Object({
      site: text('name of this cluster at its home'),
      cluster: text("home's cluster"),
      state: Type.Enum(['connected', 'autonomous']),
      sinceMs: optional(number('null while this node hears no leader')),
    }),
  ),
  paused: omittable(text('only in a restored cluster that is paused: why, and how to go on')),
  autonomy: optional(
    described(
      Type.Object({
        sinceMs: number(),
        actingManager: text(),
        nodes: list(text(), 'those of this side'),
        agents: list(
          Type.Object({
            agent: text(),
            branch: optional(text()),
            host: optional(text()),
            keepers: list(text()),
            tasks: number(),
            reason: text('only the acting manager knows why an agent does not run'),
          }),
          'the autonomous agents',
        ),
      }),
      'the side without a majority to which the node belongs',
    ),
  ),
  index: number('log index of the answer'),
});

export const TimeoutsAnswer = Type.Object(
  {
    profile: Type.Enum(timeoutProfileNames),
    source: Type.Enum(['cluster', 'setting'], { description: "`setting`: the leader's own, as the log has none" }),
    electionMinMs: number('a leader that is silent for this long may be replaced'),
    electionMaxMs: number(),
    probeTimeoutMs: number(),
    hostSilentMs: number('a host that does not answer the leader for this long loses its agents'),
    autonomyAfterMs: number('a node that hears no majority for this long becomes autonomous'),
    patience: number(
      'from 1 to 4, or to 16 with more than 8 members: the factor by which a leader that runs late lengthens its election timeouts',
    ),
  },
  { title: 'Timeouts' },
);
