import { type Static, Type } from 'typebox';
import type { Plan } from '../../agents/model/plan.ts';
import { agents } from '../../agents/module.ts';
import { limits } from '../../kernel/model/settings.ts';
import { described, Id } from '../../kernel/schema.ts';
import { flag, list, number, orNull, text } from './fields.ts';
import { DeployBody } from './schemas.ts';

/** The change to plan. Of the other fields, only those of its kind are used. */
export const PlanBody = Type.Object(
  {
    kind: Type.Enum(['deploy', 'drain', 'lose', 'rebalance'], { description: 'the change to plan' }),
    deploy: Type.Optional(DeployBody),
    node: Type.Optional(described(Id, 'of `drain`: the node')),
    nodes: Type.Optional(
      Type.Array(Id, { maxItems: limits.membersMax, description: 'of `lose`: nodes that are lost at once' }),
    ),
    sites: Type.Optional(
      Type.Array(Type.String({ minLength: 1, maxLength: 256 }), {
        maxItems: limits.membersMax,
        description: 'of `lose`: sites that are lost at once',
      }),
    ),
    remote_site: Type.Optional(
      Type.String({ minLength: 1, maxLength: 256, description: 'of `lose`: a remote site, in place of nodes' }),
    ),
  },
  { title: 'Change' },
);
export type PlanBody = Static<typeof PlanBody>;

/** A plan as the API returned it. Other fields are ignored. */
export const ApplyBody = Type.Object({
  version: Type.Integer({ minimum: 0, description: 'log index of the plan' }),
  request: PlanBody,
  moves: agents.operations.applyPlan.fields.moves,
});
export type ApplyBody = Static<typeof ApplyBody>;

const load = Type.Object({ agents: number(), full: number('percent') });

const SiteLossAnswer = Type.Object(
  {
    site: text(),
    cut_since_ms: orNull(number(), 'the plan rests on an account of this time; `null` while the site is connected'),
    intents_pending: number('intents that would never be applied'),
    agents: list(
      Type.Object({
        agent: text(),
        type: text(),
        to_name: orNull(text(), 'the node of this cluster on which such an agent could start anew'),
        to_site: orNull(text(), 'or else another remote site'),
        reason: orNull(text(), 'why this cluster, and the sites, have no place for it'),
      }),
      'lost with their states, of which no other cluster has a replica',
    ),
  },
  { description: 'only of the loss of a remote site' },
);

export const PlanAnswer = Type.Object(
  {
    version: number('log index that the plan was made for'),
    request: PlanBody,
    moves: list(
      Type.Object({
        agent: text(),
        from: orNull(text(), '`null`: a new agent'),
        from_name: orNull(text()),
        to: text(),
        to_name: orNull(text()),
        reason: text(),
        bytes: orNull(number(), 'size of its state'),
        pause_ms: number('how long its tasks would wait, by the measured benchmarks'),
        preempted: Type.Optional(list(text(), 'agents that would be preempted for it, if any')),
      }),
    ),
    unplaced: list(
      Type.Object({ agent: text(), from: orNull(text()), from_name: orNull(text()), reason: text() }),
      'agents that would run nowhere, or stay on the node to be drained',
    ),
    obstacles: list(text(), 'what a drain would wait for until an operator acts; empty if it can finish'),
    stays: orNull(text(), 'why a rebalance would move nothing although the nodes are uneven'),
    cut: orNull(text(), 'what is missing: a plan has at most 1,000 agents, and 100 moves of a rebalance'),
    copies: Type.Object(
      { states: number(), bytes: number('of those whose size is known'), of_unknown_size: number() },
      { description: 'replicas that go to other nodes' },
    ),
    nodes: list(Type.Object({ id: text(), name: text(), before: load, after: orNull(load, '`null` for a lost node') })),
    voters: orNull(
      Type.Object({
        lost: list(text()),
        left: number(),
        needed: number(),
        majority: flag('whether the remaining voters are a majority'),
      }),
      'only of a loss',
    ),
    remote_site: Type.Optional(SiteLossAnswer),
  },
  { title: 'Plan' },
);

/** Converts a plan to JSON. It includes the request, so that the client can send the plan back to apply it. */
export function planJson(
  { version, moves, unplaced, obstacles = [], stays, cut, copies, nodes, voters, remoteSite }: Plan,
  request: PlanBody,
): Static<typeof PlanAnswer> {
  const names = new Map(nodes.map(({ node, name }) => [node, name]));
  const nameOf = (node: string | undefined): string | null => (node === undefined ? null : (names.get(node) ?? null));
  return {
    version,
    request,
    moves: moves.map(({ agent, from, to, reason, bytes, pauseMs, preempted }) => ({
      agent,
      from: from ?? null,
      from_name: nameOf(from),
      to,
      to_name: nameOf(to),
      reason,
      bytes: bytes ?? null,
      pause_ms: pauseMs,
      ...(preempted && { preempted }),
    })),
    unplaced: unplaced.map(({ agent, from, reason }) => ({
      agent,
      from: from ?? null,
      from_name: nameOf(from),
      reason,
    })),
    obstacles,
    stays: stays ?? null,
    cut: cut ?? null,
    copies: { states: copies.states, bytes: copies.bytes, of_unknown_size: copies.unknown },
    nodes: nodes.map(({ node, name, before, after }) => ({ id: node, name, before, after: after ?? null })),
    voters: voters === undefined ? null : { ...voters, majority: voters.left >= voters.needed },
    ...(remoteSite && {
      remote_site: {
        site: remoteSite.site,
        cut_since_ms: remoteSite.cutSinceMs ?? null,
        intents_pending: remoteSite.intentsPending,
        agents: remoteSite.agents.map(({ agent, type, node, site = null, reason = null }) => ({
          agent,
          type,
          to_name: nameOf(node),
          to_site: site,
          reason,
        })),
      },
    }),
  };
}
