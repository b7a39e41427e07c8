import { Type } from 'typebox';
import { described, flag, list, number, optional, text } from '../../kernel/schema.ts';
import { siteLimits } from './limits.ts';
import { runtimes, siteAgentStatuses, siteStates } from './model.ts';

// Sites and homes as the routes show them.

/** `resources` has cores of cpu, where an `Allowance` has thousandths. */
export const ShownAllowance = Type.Object(
  {
    code: flag('home may run code of its own'),
    types: Type.Array(Type.String(), { description: "types that home may run with the site's code" }),
    runtimes: Type.Array(Type.Enum(runtimes)),
    agentsMax: Type.Integer({ minimum: 0, maximum: siteLimits.agentsMax }),
    resources: Type.Record(Type.String(), Type.Number({ exclusiveMinimum: 0 }), {
      description: "what home's agents may reserve together: `cpu` in cores, `memory` in MB; nothing of any other",
    }),
    tasks: flag('home may give tasks to its agents'),
    stateReads: flag('home may read the states of its agents'),
    movesIn: flag('agents may move from home to the site'),
    movesOut: flag('agents may move from the site to home'),
  },
  { title: 'Allowance' },
);

export const ShownHome = Type.Object(
  {
    site: text('name of this cluster at its home'),
    cluster: text("home's cluster"),
    state: Type.Enum(['connected', 'autonomous']),
    sinceMs: optional(number('null while this node hears no leader')),
    allow: ShownAllowance,
    intents: number('number of the last intent that was applied or refused'),
    agents: list(text(), 'those that belong to home'),
    eventsWaiting: number('events that home has not acknowledged'),
    lastError: optional(text('why there is no link')),
  },
  { title: 'Home' },
);

export const ShownDirective = Type.Object(
  {
    id: text(),
    number: number('the site applies intents in this order'),
    kind: text(),
    text: text(),
    acceptedMs: number(),
    outcome: Type.Enum(['pending', 'applied', 'refused', 'unknown']),
    reason: optional(text('why it was refused, or why its outcome is unknown')),
  },
  { title: 'Intent' },
);

const ShownAgent = Type.Object({
  id: text(),
  type: text(),
  status: Type.Enum([...siteAgentStatuses, 'unknown'], { description: '`unknown` while the site is not connected' }),
  node: optional(text()),
  epoch: number(),
  version: number(),
  group: optional(text()),
  reason: optional(text('why it does not answer')),
});

export const ShownSite = Type.Object(
  {
    site: text(),
    state: Type.Enum(siteStates, {
      description: '`autonomous`: the line is cut or the site is down, and the other fields may be old',
    }),
    sinceMs: number('when the site got this state'),
    expiresMs: optional(number('end of an unused invitation')),
    cluster: optional(text()),
    invitedBy: text(),
    via: optional(text('the node of this cluster that holds the link')),
    nodes: list(Type.Object({ name: text(), alive: optional(flag('`null` while the site is not connected')) })),
    agents: list(ShownAgent, "this cluster's agents at the site; those of its owner are not reported"),
    groups: list(Type.Object({ group: text(), type: text(), replicas: number() })),
    load: optional(
      described(
        Type.Object({ cpu: number('cores'), memoryBytes: number(), tasksPerS: number(), queueDepth: number() }),
        'of all its nodes; known to the leader while the site is connected',
      ),
    ),
    allow: optional(ShownAllowance),
    intentsPending: number(),
    intents: list(ShownDirective, 'the latest ones, oldest first; empty in the list of sites'),
  },
  { title: 'Site' },
);

/** A site and its home have parted. */
export const Parted = Type.Object({
  site: text(),
  agents: list(text(), "home's agents, which go on at the site as its owner's"),
});
