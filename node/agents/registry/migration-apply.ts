import { reasonText } from '../../../strategies/reason.ts';
import type { EventCode } from '../../kernel/model/event-codes.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState, Placement } from '../../kernel/state/cluster-state.ts';
import type { Command, CommandOf } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import { agentErrors } from '../model/errors.ts';
import type { HostNeeds, Migration, MigrationCommand, RebalanceCommand, RebalanceWish } from '../model/migration.ts';
import { needsOnMove } from './group-apply.ts';
import { targetName, whyNotInTarget } from './remote-placement.ts';
import { isBusy, whyNotVersion } from './rollout-apply.ts';
import { capabilitiesAt, versionOf } from './type-version.ts';

/** These fields come last, as in a migration decoded from a snapshot, so that equal states encode to equal bytes. */
const setLater = { preparedBytes: undefined, epoch: undefined };

type MigrationAppliers = {
  [K in MigrationCommand['kind']]: (
    state: ClusterState,
    command: Extract<Command, { kind: K }>,
    index: number,
  ) => Applied;
};

const over = (): Applied => refuse('that migration is over');

/** Applies the commands about migrations. Deterministic, like `apply`. */
export const migrationAppliers: MigrationAppliers = {
  migrationBegin(state, command, index) {
    const { agent: id, after, target, boot, reason, version, decision, rebalances, drains, group, atMs } = command;
    const agent = state.agents.get(id);
    if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
    const { placement, active } = agent;
    if (placement?.epoch !== after || active?.epoch !== after || agent.migration !== undefined) {
      return { ok: false, error: agentErrors.agentBusyMoving({ agent: id }) };
    }
    if (version !== undefined) return beginUpgrade(state, agent, { target, boot, reason, version, atMs }, index);
    const { registrant } = command;
    if (placement.host === target && placement.registrant === registrant) return refuse(`agent ${id} is there already`);
    const needs = needsOnMove(state, agent, group);
    if (typeof needs === 'string') return refuse(needs);
    const problem = whyNotTarget(state, agent, { target, boot, needs });
    if (problem !== undefined) {
      return { ok: false, error: agentErrors.nodeNotEligible({ node: nameOf(state, target), reason: problem }) };
    }
    const unfit = whyNotInTarget(state, agent, needs?.remote ?? agent.remote, { host: target, registrant });
    if (unfit !== undefined)
      return { ok: false, error: agentErrors.containerNotEligible({ agent: id, reason: unfit }) };
    const more = {
      ...(registrant !== undefined && { registrant }),
      ...(decision && { decision }),
      ...(rebalances && { rebalances }),
      ...(drains && { drains }),
      ...(needs && { needs }),
    };
    const migration = { since: index, sinceMs: atMs, target, boot, reason, ...more, ...setLater };
    state.changeAgent(agent, { migration });
    const text = `${id} moves to ${targetText(state, migration)}: ${reason}`;
    const details = {
      agent: id,
      since: index,
      host: placement.host,
      target,
      ...(registrant !== undefined && { container: registrant }),
      reason,
      ...(rebalances && { rebalances }),
      ...(drains && { drains }),
    };
    return accepted('migrationBegun', text, details, [id]);
  },

  migrationPrepared(state, { agent: id, since, bytes }) {
    const agent = state.agents.get(id);
    const migration = agent?.migration;
    if (agent === undefined || migration?.since !== since || migration.epoch !== undefined) return over();
    if (migration.preparedBytes !== undefined) return refuse('its target is prepared already');
    state.changeAgent(agent, { migration: { ...migration, preparedBytes: bytes } });
    const { target } = migration;
    const text = `${nameOf(state, target)} is prepared for ${id}: it has its ${bytes} bytes of state`;
    return accepted('migrationPrepared', text, { agent: id, since, target, bytes }, [id]);
  },

  migrationFail(state, { agent: id, since, reason, blame }) {
    const agent = state.agents.get(id);
    if (agent?.migration?.since !== since) return over();
    if (agent.migration.version !== undefined) upgradeFailed(state, agent, blame === true);
    return end(state, agent, false, reason);
  },

  migrationCancel(state, { agent: id }) {
    const agent = state.agents.get(id);
    if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
    const { migration } = agent;
    if (migration === undefined) return { ok: false, error: agentErrors.migrationUnknown({ agent: id }) };
    if (migration.version !== undefined) return { ok: false, error: agentErrors.typeUpgrading({ type: agent.type }) };
    if (migration.epoch !== undefined) {
      const target = nameOf(state, migration.target);
      return { ok: false, error: agentErrors.migrationSwitched({ agent: id, target }) };
    }
    return end(state, agent, true, 'an operator cancelled it');
  },
};

/** The target of a move, for people. */
function targetText(state: ClusterState, { target, registrant }: Pick<Migration, 'target' | 'registrant'>): string {
  const node = nameOf(state, target);
  return registrant === undefined ? node : `container ${targetName(state, registrant)} on ${node}`;
}

function end(state: ClusterState, agent: AgentRecord, cancelled: boolean, reason: string): Applied {
  const { id, migration } = agent;
  if (migration === undefined) return over();
  const { since, target } = migration;
  state.changeAgent(agent, { migration: undefined, migrationEnd: { since, cancelled, reason } });
  const stays = migration.epoch === undefined ? ', and it stays where it is' : '';
  const what =
    migration.version === undefined ? `the move of ${id} to ${targetText(state, migration)}` : `the upgrade of ${id}`;
  const text = `${what} has ended${stays}: ${reason}`;
  const kind = cancelled ? 'migrationCancelled' : 'migrationFailed';
  return accepted(kind, text, { agent: id, since, target, reason }, [id]);
}

/**
 * Begins the upgrade of an agent. A rollout upgrades and watches one agent of a type at a time; in a rollback all may
 * change at once.
 */
function beginUpgrade(
  state: ClusterState,
  agent: AgentRecord,
  {
    target,
    boot,
    reason,
    version,
    atMs,
  }: { target: string; boot: number; reason: string; version: number; atMs: number },
  index: number,
): Applied {
  const { id } = agent;
  const type = state.types.get(agent.type);
  const why = whyNotVersion(agent, type?.rollout, version);
  if (type?.rollout === undefined || why !== undefined) return refuse(why ?? 'the rollout is over');
  const { rollout } = type;
  if (versionOf(agent) === version) return refuse(`agent ${id} runs that version already`);
  if (agent.placement?.host !== target || agent.placement.boot !== boot) return refuse('the agent is elsewhere');
  const { at } = rollout;
  if (rollout.phase === 'forward' && at !== undefined && at.agent !== id && isBusy(state, at.agent, rollout.since)) {
    return refuse(`${at.agent} is upgraded first`);
  }
  state.changeAgent(agent, { migration: { since: index, sinceMs: atMs, target, boot, reason, version, ...setLater } });
  const failures = at?.agent === id ? at.failures : 0;
  if (rollout.phase === 'forward') {
    state.types.set(type.type, { ...type, rollout: { ...rollout, at: { agent: id, failures } } });
  }
  const details = { agent: id, since: index, host: target, target, reason, version };
  return accepted('migrationBegun', `${id} moves to version ${version}: ${reason}`, details, [id]);
}

function upgradeFailed(state: ClusterState, { id, type: name }: AgentRecord, blame: boolean): void {
  const type = state.types.get(name);
  const at = type?.rollout?.at;
  if (type?.rollout === undefined || at?.agent !== id) return;
  const next = { agent: id, failures: at.failures + (blame ? 1 : 0) };
  state.types.set(name, { ...type, rollout: { ...type.rollout, at: next } });
}

/** Why an agent may not be moved to a node at this log index; undefined when it may. */
function whyNotTarget(
  state: ClusterState,
  agent: AgentRecord,
  { target, boot, needs }: Pick<Migration, 'target' | 'boot' | 'needs'>,
): string | undefined {
  const member = state.members.get(target);
  if (member?.membership !== 'alive' || member.boot !== boot) return 'it is not alive';
  const reason = state.reservations.whyNot(member, agent, { ...agent, ...needs });
  return reason && `it ${reasonText(reason)}`;
}

/** What an agent requires of its host from a placement on. */
export function needsAfterPlacement(
  state: ClusterState,
  agent: AgentRecord,
  { version, migration }: Pick<CommandOf<'agentPlace'>, 'migration' | 'version'>,
): HostNeeds {
  const { capabilities, constraints, remote } = (migration !== undefined && agent.migration?.needs) || agent;
  if (remote !== undefined) return { capabilities, constraints, remote };
  const type = state.types.get(agent.type);
  if (version === undefined || type === undefined) return { capabilities, constraints };
  return { capabilities: capabilitiesAt(type, agent, version), constraints };
}

/**
 * The effect of a placement on the agent's migration: the placement is the switch, leaves the migration as it was, or
 * ends it. A text says why the placement is refused.
 */
export function migrationAfterPlacement(
  agent: AgentRecord,
  {
    host,
    boot,
    epoch,
    registrant,
    migration: named,
    version,
  }: Pick<Placement, 'host' | 'boot' | 'epoch'> & Pick<CommandOf<'agentPlace'>, 'registrant' | 'migration' | 'version'>,
): Pick<AgentRecord, 'migration' | 'migrationEnd' | 'lastMove'> | string {
  const { migration, migrationEnd, placement } = agent;
  if (named !== undefined) {
    if (migration?.since !== named || migration.epoch !== undefined) return 'that migration is over';
    if (migration.target !== host || migration.boot !== boot || migration.registrant !== registrant)
      return 'that migration has another target';
    const moved = { index: epoch, ...(migration.drains && { drained: migration.drains }) };
    const lastMove = version === undefined ? moved : agent.lastMove;
    return { migration: { ...migration, epoch }, migrationEnd, ...(lastMove && { lastMove }) };
  }
  if (migration === undefined) return { migration, migrationEnd };
  // Another decision about the agent's version replaces an upgrade that is being prepared, and changes what a move
  // requires.
  const isSuperseded = version !== undefined && (migration.version !== undefined || migration.needs !== undefined);
  const isThere = placement?.host === host && placement.registrant === registrant;
  if (isThere && migration.epoch === undefined && !isSuperseded) return { migration, migrationEnd };
  const { since } = migration;
  return { migration: undefined, migrationEnd: { since, cancelled: false, reason: 'the agent was placed again' } };
}

const orders = { suspended: false, askedAt: 0 };
const texts: { [W in RebalanceWish]: [kind: EventCode, text: string] } = {
  now: ['rebalanceAsked', 'rebalancing begins at once'],
  suspend: ['rebalanceSuspended', 'rebalancing is suspended'],
  resume: ['rebalanceResumed', 'rebalancing is resumed'],
};

/** Applies the commands about rebalancing. Deterministic, like `apply`. */
export const rebalanceAppliers = {
  rebalanceOrder(state: ClusterState, { wish }: RebalanceCommand, index: number): Applied {
    const before = state.rebalance ?? orders;
    if (wish === 'now' && before.suspended)
      return refuse('rebalancing is suspended, "conclave rebalance --resume" first');
    state.rebalance = wish === 'now' ? { ...before, askedAt: index } : { ...before, suspended: wish === 'suspend' };
    const [kind, text] = texts[wish];
    return accepted(kind, `${text}: an operator asked for it`, { wish });
  },
};
