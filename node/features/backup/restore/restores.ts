import type { Serial } from '../../../../consensus/sessions.ts';
import type { Clearance } from '../../../agents/model/branch.ts';
import { agentErrors } from '../../../agents/model/errors.ts';
import { needsTypeEviction } from '../../../agents/placement/deployment.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { verifyingKeysOf } from '../../../kernel/model/keys.ts';
import type { Hooks, Kernel } from '../../../kernel/module.ts';
import { conclude } from '../../../kernel/rpc/conclusion.ts';
import type { Result } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import { archiveName } from '../../observability/audit-archive.ts';
import type { Input, operations, RestoreStatus, RestoreStepType } from '../operations.ts';
import { type BackupState, backupOf } from '../state.ts';
import { abandonedAgents, contentsOf, whyNotBegin } from './cluster-restore-apply.ts';
import { whyNoRoom } from './disk-room.ts';
import { indexAfterBackup, type RestoreCommand } from './restore.ts';
import { awaitsState, newAgentsOf, takenName, whyNotRestore } from './restore-apply.ts';

// The leader's part in restoring agents and whole clusters.

type Declared = Input<'restoreAgents'>;
type OnResult = (result: Result) => void;
type Handlers = Pick<Hooks<typeof operations, RestoreCommand>['handle'], RestoreStepType | 'restoreStatus'>;

/** Maximum number of times that a step of a restore waits for proposed commands. */
const waitsMax = 16;
/** Deletions of an abandoned restore that are proposed at a time. */
const deletionsMax = 64;

/** With `name`, the status also describes the agent of that name. */
export function restoreStatusOf(cluster: string, state: ClusterState, name?: string): RestoreStatus {
  const record = name === undefined ? undefined : state.agents.get(name);
  const { restore } = backupOf(state);
  return {
    cluster,
    contents: contentsOf(state),
    restore: restore && {
      id: restore.id,
      cluster: restore.cluster,
      takenMs: restore.takenMs,
      isDone: restore.isDone,
      isPaused: restore.isPaused === true,
      isAbandoned: restore.isAbandoned === true,
    },
    agent: record && {
      created: record.created,
      origin: record.origin?.id,
      isArriving: record.arrival !== undefined,
      isPaused: record.pause !== undefined,
    },
  };
}

export function restoreHandlers(kernel: Kernel<BackupState>): Handlers {
  const { context, log } = kernel;
  const status = () => restoreStatusOf(context.out.cluster, log.state);
  /** All agents are about to start at once. */
  const expectLoad = () => log.raft.expectLoad(context.nowMs);
  const endPause =
    (kind: 'restoreResume' | 'restoreAbandon'): Handlers['restoreResume'] =>
    ({ id, name, created }, { propose }) => {
      if (name === undefined) expectLoad();
      propose({ kind, id, name, created }, status);
    };
  return {
    restoreStatus: ({ name }) => restoreStatusOf(context.out.cluster, log.state, name),
    restoreBegin({ source, types = [], sizes }, { by, done, propose }) {
      const isNew = !kernel.state.isRestoring(source.id);
      const refused = isNew ? (whyNotBegin(log.state) ?? whyNoRoom(kernel, sizes)) : undefined;
      if (refused !== undefined)
        return conclude(log, refused, by, (result) => done(result.ok ? { ok: true, result: status() } : result));
      evictTypesFor(log, types);
      if (isNew) raiseIndex(log, indexAfterBackup(source, context.wallMs));
      propose({ kind: 'restoreBegin', source }, status);
    },
    restoreRecords: ({ id, batch, records }, { propose }) =>
      propose({ kind: 'restoreRecords', id, batch, records }, status),
    restoreAgents: (restoration, { by, done }) =>
      reviewAndDeclare(kernel, restoration, by, (result) => {
        const records = restoration.agents.flatMap(({ name }) => log.state.agents.get(name) ?? []);
        const awaited = records.filter((agent) => awaitsState(log.state, agent)).map(({ id }) => id);
        done(result.ok ? { ok: true, result: { awaited } } : result);
      }),
    restoreEnd({ id }, { propose }) {
      expectLoad();
      propose({ kind: 'restoreEnd', id }, status);
    },
    restoreAccess: ({ id, records, keys }, { propose }) =>
      propose({ kind: 'restoreAccess', id, records, keys, inUse: verifyingKeysOf(kernel.keys) }, status),
    restoreResume: endPause('restoreResume'),
    restoreAbandon: endPause('restoreAbandon'),
  };
}

/** An agent that is replaced has its unfinished work reviewed first, as for any deletion. */
function reviewAndDeclare(kernel: Kernel<BackupState>, restoration: Declared, by: Serial, answer: OnResult): void {
  const { log, agents: services } = kernel;
  const { id, above, code, agents, replaces, sizes } = restoration;
  const draft = { kind: 'agentsRestore', id, above, code, agents, replaces, by } as const;
  const declare = (cleared: Clearance | undefined, done: OnResult): void => {
    const added = newAgentsOf(log.state, restoration);
    const refused = whyNotDeclare(log, restoration) ?? whyNoRoom(kernel, added.length > 0 ? sizes : undefined);
    if (refused !== undefined) return conclude(log, refused, by, done);
    // No type is evicted for a command that the log will refuse.
    if (added.length > 0 && whyNotRestore(log.state, restoration, added) === undefined) evictTypesFor(log, [code.type]);
    if (added.length > 0) raiseIndex(log, above);
    services.codeProposals.proposeWithCode(code.type, { ...draft, pauses: true, cleared }, done);
  };
  if (replaces === undefined) declare(undefined, answer);
  // An agent that a move needs is refused now: the move could take it away during its review.
  else if (movingAgent(log, restoration) !== undefined) declare({ index: log.state.index, agents: [] }, answer);
  else services.guard.propose(draft, restoration, answer, declare);
}

function whyNotDeclare(log: ReplicatedLog, restoration: Declared): ConclaveError | undefined {
  const taken = takenName(log.state, restoration);
  if (taken !== undefined) return agentErrors.agentExists({ agent: taken });
  const moving = movingAgent(log, restoration);
  return moving === undefined ? undefined : agentErrors.agentSealed({ agent: moving });
}

/** The replaced agent, if a move needs it. Its replacement would not be sealed, and would run in both clusters. */
function movingAgent(log: ReplicatedLog, { agents, replaces }: Declared): string | undefined {
  const { state } = log;
  const replaced = agents.map(({ name }) => state.agents.get(name)).find((agent) => agent?.created === replaces);
  if (replaced === undefined) return undefined;
  const seals = (draft: Draft): boolean => state.federation.agentSealedBy(draft) === replaced.id;
  return state.federation.isPinned(replaced) || log.proposedDrafts().some(seals) ? replaced.id : undefined;
}

/** Proposes to forget unused types if the wanted ones would exceed the limit. */
function evictTypesFor(log: ReplicatedLog, wanted: string[]): void {
  if (needsTypeEviction(log, { wanted })) log.propose({ kind: 'typesForget', wanted });
}

/** Proposes to skip log indexes, so that the next command has an index above `above`. */
function raiseIndex(log: ReplicatedLog, above: number): void {
  if (above > log.state.index) log.propose({ kind: 'indexRaise', above });
}

/**
 * Runs `step` once no proposed command interferes with its checks, which read the applied state. Waits by committing an
 * empty entry, and refuses after `waitsMax` waits.
 */
export function afterProposed(
  log: ReplicatedLog,
  interferes: (draft: Draft) => boolean,
  by: Serial,
  done: OnResult,
  step: () => void,
): void {
  const attempt = (waits: number): void => {
    if (!log.proposedDrafts().some(interferes)) return step();
    const reason = 'other commands that change agents or their types arrive without a pause';
    if (waits === waitsMax) return conclude(log, errors.restoreRefused({ reason }), by, done);
    conclude(log, undefined, undefined, (result) => (result.ok ? attempt(waits + 1) : done(result)));
  };
  attempt(0);
}

/** The backup may have an agent of the same name, which could not be restored after a request had created one. */
export function refuseCreationOnUse(log: ReplicatedLog, agent: string): ConclaveError | undefined {
  const { state } = log;
  if (agent === archiveName || state.modules.systemTypeOf(agent) === undefined) return undefined;
  const isUnderWay =
    backupOf(state).restore?.isDone === false || log.proposedDrafts().some(({ kind }) => kind === 'restoreBegin');
  return isUnderWay ? errors.agentNotReady({ agent }) : undefined;
}

/** Deletes the agents of an abandoned restore, and then the rest of it. A new leader continues with what is left. */
export function clearAbandonedRestore(log: ReplicatedLog): void {
  const { restore } = backupOf(log.state);
  if (!restore?.isAbandoned) return;
  const agents = abandonedAgents(log.state).take(deletionsMax).toArray();
  for (const { id: agent } of agents) log.proposeOnce('abandon', agent, { kind: 'agentDelete', agent });
  if (agents.length === 0) log.proposeOnce('abandon', '', { kind: 'restoreForget', id: restore.id });
}
