import { type Static, Type } from 'typebox';
import { amountsIn, amountsJson } from '../../../http/json/constraints-json.ts';
import { flag, list, number, orNull, text } from '../../../http/json/fields.ts';
import { siteLimits } from '../limits.ts';
import {
  type Allowance,
  type DirectiveView,
  type HomeLine,
  type HomeView,
  runtimes,
  type SiteView,
  siteAgentStatuses,
  siteStates,
} from '../model.ts';

/** Whether a site is in contact with its home. */
export const HomeLineAnswer = Type.Object({
  site: text('name of this cluster at its home'),
  cluster: text("home's cluster"),
  state: Type.Enum(['connected', 'autonomous']),
  since_ms: orNull(number(), 'null while this node hears no leader'),
});
export type HomeLineAnswer = Static<typeof HomeLineAnswer>;

export const homeLineJson = ({ site, cluster, state, sinceMs }: HomeLine): HomeLineAnswer => ({
  site,
  cluster,
  state,
  since_ms: sinceMs ?? null,
});

const allowance = {
  code: flag('home may run code of its own'),
  types: Type.Array(Type.String(), { description: "types that home may run with the site's code" }),
  runtimes: Type.Array(Type.Enum(runtimes)),
  agents_max: Type.Integer({ minimum: 0, maximum: siteLimits.agentsMax }),
  resources: Type.Record(Type.String(), Type.Number({ exclusiveMinimum: 0 }), {
    description: "what home's agents may reserve together: `cpu` in cores, `memory` in MB; nothing of any other",
  }),
  tasks: flag('home may give tasks to its agents'),
  state_reads: flag('home may read the states of its agents'),
  moves_in: flag('agents may move from home to the site'),
  moves_out: flag('agents may move from the site to home'),
};

const AllowanceAnswer = Type.Object(allowance, { title: 'Allowance' });
export type AllowanceAnswer = Static<typeof AllowanceAnswer>;

/** The fields of an allowance that are to change. */
export const AllowBody = Type.Partial(Type.Object(allowance), { additionalProperties: false });
export type AllowBody = Static<typeof AllowBody>;

/** Throws `bodyMalformed`. */
export function allowanceOf(body: AllowBody): Partial<Allowance> {
  const { code, types, runtimes: kinds, resources, tasks } = body;
  const all = {
    code,
    types: types && [...new Set(types)],
    runtimes: kinds && [...new Set(kinds)],
    agentsMax: body.agents_max,
    resources: resources && amountsIn(resources),
    tasks,
    stateReads: body.state_reads,
    movesIn: body.moves_in,
    movesOut: body.moves_out,
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

const allowanceJson = (allow: Allowance): AllowanceAnswer => ({
  code: allow.code,
  types: allow.types,
  runtimes: allow.runtimes,
  agents_max: allow.agentsMax,
  resources: amountsJson(allow.resources),
  tasks: allow.tasks,
  state_reads: allow.stateReads,
  moves_in: allow.movesIn,
  moves_out: allow.movesOut,
});

export const HomeAnswer = Type.Object(
  {
    ...HomeLineAnswer.properties,
    allow: AllowanceAnswer,
    intents: number('number of the last intent that was applied or refused'),
    agents: list(text(), 'those that belong to home'),
    events_waiting: number('events that home has not acknowledged'),
    last_error: orNull(text(), 'why there is no link'),
  },
  { title: 'Home' },
);
export type HomeAnswer = Static<typeof HomeAnswer>;

export const homeJson = (view: HomeView): HomeAnswer => ({
  ...homeLineJson(view),
  allow: allowanceJson(view.allow),
  intents: view.cursor,
  agents: view.agents,
  events_waiting: view.eventsWaiting,
  last_error: view.lastError ?? null,
});

export const DirectiveAnswer = Type.Object(
  {
    id: text(),
    number: number('the site applies intents in this order'),
    kind: text(),
    text: text(),
    accepted_ms: number(),
    outcome: Type.Enum(['pending', 'applied', 'refused', 'unknown']),
    reason: orNull(text(), 'why it was refused, or why its outcome is unknown'),
  },
  { title: 'Intent' },
);
export type DirectiveAnswer = Static<typeof DirectiveAnswer>;

export const directiveJson = ({
  id,
  number,
  kind,
  text,
  acceptedMs,
  outcome,
  reason,
}: DirectiveView): DirectiveAnswer => ({
  id,
  number,
  kind,
  text,
  accepted_ms: acceptedMs,
  outcome,
  reason: reason ?? null,
});

const SiteAgentAnswer = Type.Object({
  id: text(),
  type: text(),
  status: Type.Enum([...siteAgentStatuses, 'unknown'], { description: '`unknown` while the site is not connected' }),
  node: orNull(text()),
  epoch: number(),
  version: number(),
  group: orNull(text()),
  reason: orNull(text(), 'why it does not answer'),
});

export const SiteAnswer = Type.Object(
  {
    site: text(),
    state: Type.Enum(siteStates, {
      description: '`autonomous`: the line is cut or the site is down, and the other fields may be old',
    }),
    since_ms: number('when the site got this state'),
    expires_ms: orNull(number(), 'end of an unused invitation'),
    cluster: orNull(text()),
    invited_by: text(),
    via: orNull(text(), 'the node of this cluster that holds the link'),
    nodes: list(Type.Object({ name: text(), alive: orNull(flag(), '`null` while the site is not connected') })),
    agents: list(SiteAgentAnswer, "this cluster's agents at the site; those of its owner are not reported"),
    groups: list(Type.Object({ group: text(), type: text(), replicas: number() })),
    load: orNull(
      Type.Object({ cpu: number('cores'), memory_bytes: number(), tasks_per_s: number(), queue_depth: number() }),
      'of all its nodes; known to the leader while the site is connected',
    ),
    allow: orNull(AllowanceAnswer),
    intents_pending: number(),
    intents: list(DirectiveAnswer, 'the latest ones, oldest first; empty in the list of sites'),
  },
  { title: 'Site' },
);
export type SiteAnswer = Static<typeof SiteAnswer>;

export function siteJson({ name, state, status, load, ...view }: SiteView): SiteAnswer {
  const { nodes = [], agents = [], groups = [], allow = undefined } = status ?? {};
  const isCurrent = state === 'connected';
  return {
    site: name,
    state,
    since_ms: state === 'expired' ? view.expiresMs : view.sinceMs,
    expires_ms: state === 'invited' || state === 'expired' ? view.expiresMs : null,
    cluster: view.cluster ?? null,
    invited_by: view.invitedBy,
    via: view.via ?? null,
    nodes: nodes.map(({ name: node, isAlive }) => ({ name: node, alive: isCurrent ? isAlive : null })),
    agents: agents.map(({ id, type, status: life, node = null, epoch, version, group = null, reason = null }) => ({
      id,
      type,
      status: isCurrent ? life : 'unknown',
      node,
      epoch,
      version,
      group,
      reason,
    })),
    groups,
    load: load
      ? { cpu: load.cpu, memory_bytes: load.memoryBytes, tasks_per_s: load.tasksPerS, queue_depth: load.queueDepth }
      : null,
    allow: allow ? allowanceJson(allow) : null,
    intents_pending: view.pending,
    intents: view.intents.map(directiveJson),
  };
}

/** The answer when a site and its home part. */
export const PartedAnswer = Type.Object({
  site: text(),
  agents: list(text(), "home's agents, which go on at the site as its owner's"),
});
export type PartedAnswer = Static<typeof PartedAnswer>;
