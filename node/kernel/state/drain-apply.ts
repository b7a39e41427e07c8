import { takePlan } from '../../agents/registry/plan-apply.ts';
import type { Drain, DrainCommand } from '../model/drain.ts';
import { errors } from '../model/errors.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState, Member } from './cluster-state.ts';

type DrainAppliers = {
  [K in DrainCommand['kind']]: (
    state: ClusterState,
    command: Extract<DrainCommand, { kind: K }>,
    index: number,
  ) => Applied;
};

const textMax = 32;

/**
 * The drain that a node has after a restart: a drain that an operator asked for begins anew, and the deadline of a stop
 * is over.
 */
export function drainOfNextStart(known: Member | undefined, index: number): Drain | undefined {
  if (known?.drain?.asked !== true) return undefined;
  const { stopping, deadlineMs } = known.drain;
  const again = { stopping: false, deadlineMs: stopping ? undefined : deadlineMs, overdue: undefined, done: false };
  return { ...known.drain, since: index, ...again };
}

/** Applies the commands about drains. Deterministic, like `apply`. */
export const drainAppliers: DrainAppliers = {
  drainBegin(state, { node, boot, deadlineMs, plan }, index) {
    const member = state.members.get(node);
    if (member === undefined || member.membership === 'left') return unknown(node);
    const { name } = member.profile;
    const before = member.drain;
    const stopping = boot !== undefined;
    if (stopping && (member.membership !== 'alive' || member.boot !== boot))
      return refuse('the node has stopped or started again since');
    if (stopping && before?.stopping) return refuse(`node ${name} is stopping already`);
    const error = plan && takePlan(state, plan, true);
    if (error !== undefined) return { ok: false, error };
    const drain = {
      since: index,
      // A node that was asked to stop keeps the deadline of that stop.
      deadlineMs: !stopping && before?.stopping ? before.deadlineMs : deadlineMs,
      asked: !stopping || before?.asked === true,
      stopping: stopping || before?.stopping === true,
      overdue: undefined,
      done: false,
    };
    state.members.change(member, { drain });
    const within = deadlineMs === undefined ? '' : ` within ${deadlineMs / 1_000} s`;
    const text = `${name} is being drained${within}: ${stopping ? 'it was asked to stop' : 'an operator asked for it'}`;
    return accepted('drainBegun', text, {
      node,
      name,
      deadlineMs: drain.deadlineMs,
      stopping: drain.stopping,
    });
  },

  drainUndo(state, { node }) {
    const member = state.members.get(node);
    if (member === undefined || member.membership === 'left') return unknown(node);
    const { name } = member.profile;
    const wasStopping = member.drain?.stopping === true;
    if (member.drain === undefined) return refuse(`node ${name} is not draining`);
    state.members.change(member, { drain: undefined });
    const text = `${name} is no longer drained${wasStopping ? ' and does not stop' : ''}: an operator cancelled it`;
    return accepted('drainUndone', text, { node, name, wasStopping });
  },

  drainOverdue(state, { node, since, waitsFor }) {
    const member = state.members.get(node);
    const drain = member?.drain;
    if (member === undefined || drain?.since !== since || drain.overdue !== undefined || drain.done)
      return refuse('that drain is over');
    state.members.change(member, { drain: { ...drain, overdue: waitsFor.slice(0, textMax) } });
    const { name } = member.profile;
    const next = drain.stopping ? 'it leaves anyway' : 'the drain continues, and the rest stays where it is meanwhile';
    const text = `${name} was not drained in time: ${next}; it waits for ${waitsFor.join('; ')}`;
    return accepted('drainOverdue', text, { node, name, waitsFor });
  },

  drainDone(state, { node, since, kept }) {
    const member = state.members.get(node);
    const drain = member?.drain;
    if (member === undefined || drain?.since !== since || drain.done) return refuse('that drain is over');
    for (const { id, placement, active, crashLoop, gaveWay } of state.agents.on([node])) {
      // A preempted agent, or one in a crash loop on another node, has only its state here.
      const isThere = placement?.host === node || (active?.host === node && crashLoop === undefined);
      if (gaveWay !== undefined) continue;
      if (isThere) return refuse(`agent ${id} is still there`);
    }
    state.members.change(member, { drain: { ...drain, done: true } });
    const { name } = member.profile;
    const keeps = kept.length > 0 ? `, and keeps ${kept.join('; ')}` : '';
    return accepted('drainDone', `${name} is drained: it may be switched off${keeps}`, { node, name, kept });
  },
};

const unknown = (node: string): Applied => ({ ok: false, error: errors.nodeUnknown({ node }) });
