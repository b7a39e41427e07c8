import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AgentRecoverCommand } from '../../agents/model/agent-loss.ts';
import type { CrashLoopCommand, Deployment, GroupCommand, GroupMark } from '../../agents/model/agent-spec.ts';
import type { BranchCommand, Clearance, ClosureCommand, StepName } from '../../agents/model/branch.ts';
import type { NamedRequest } from '../../agents/model/duplicate-requests.ts';
import type { MigrationCommand, RebalanceCommand } from '../../agents/model/migration.ts';
import type { PlanCommand } from '../../agents/model/plan.ts';
import type { RolloutCommand } from '../../agents/model/rollout.ts';
import type { TopicsCommand } from '../../agents/registry/topics.ts';
import type { ModuleCommand } from '../../kernel/declared.ts';
import { noModules, type Registry } from '../../kernel/registry.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../../lib/text.ts';
import { type ErrorBody, errors } from '../model/errors.ts';
import type { DrainCommand, ExitReasonCommand } from '../model/node-status.ts';
import type { Attributed, Change } from '../model/requester.ts';
import type { TimeoutProfile } from '../model/settings.ts';
import type { NodeId, Profile } from '../wire/message.ts';

/** A preempted agent, as it was when it was chosen. */
export interface PreemptedAgent {
  readonly agent: string;
  /** Epoch of its placement: the agent is not preempted if another decision came first. */
  readonly epoch: number;
}

/** The start of a node that is to become a member. */
export interface Joiner {
  node: NodeId;
  boot: number;
  start: string;
  profile: Profile;
  /** An earlier id of the node's host, whose key has signed this one. */
  host?: NodeId;
  /** The public half of the join key that has signed this id. */
  joinKey?: string;
}

/** The fields that the kernel adds to a command. */
export interface CommandEnvelope {
  /** Added by `encodeCommand`. */
  format?: number;
  /** Wall clock of the leader, ms since 1970. */
  atMs: number;
  /** Session and serial number of the request that led to the decision, so that it takes effect once. */
  by?: Attributed;
  /** The command may delete only the agents that `DeletionGuard` found without work. */
  cleared?: Clearance | undefined;
}

/** A decision, as an entry of the replicated log carries it. */
export type Command = CommandEnvelope &
  (
    | ({ kind: 'memberJoin'; skipped?: number } & Joiner)
    /**
     * Admits several nodes. It is applied as one `memberJoin` for each (`commandsOf`); from the second on, these have
     * `ClusterState.skipped` for their events.
     */
    | { kind: 'membersJoin'; joiners: Joiner[] }
    | { kind: 'memberDead'; node: NodeId; boot: number; accusers: NodeId[] }
    | { kind: 'memberLeft'; node: NodeId; boot: number }
    | MembersForgetCommand
    /** Notes why the next Raft configuration adds or removes a voter. */
    | { kind: 'voterNote'; node: NodeId; votes: boolean; reason: string }
    | ({
        kind: 'agentsCreate';
        /** The exact name of a single agent; without it, agents are named `<base>-<n>`. */
        name: string | undefined;
        base: string;
        /** Log index for which a plan was made: the command is refused if a later decision has outdated the plan. */
        plan?: number | undefined;
        /** The group that has too few agents and gets these. */
        group?: GroupMark | undefined;
      } & NamedRequest &
        Deployment)
    | {
        kind: 'agentPlace';
        agent: string;
        /** The epoch that the proposer saw, 0 for none: the command is refused if another placement came first. */
        after: number;
        host: NodeId;
        boot: number;
        holders: NodeId[];
        learners?: NodeId[] | undefined;
        /** The placement target of a remote agent. */
        registrant?: string | undefined;
        reason: string;
        /** Why the agent came to this host earlier; undefined if `reason` says that. */
        hostReason?: string | undefined;
        decision: Decision;
        /** The migration that this placement switches over, named by the log index at which it began. */
        migration?: number | undefined;
        /** The new version of the agent's code, if the placement changes it. */
        version?: number | undefined;
        /** Why the agent cannot go back to the version before. */
        stays?: string | undefined;
        /** Whether a rollout that went on without the agent waits for it once more. */
        waitsAnew?: boolean | undefined;
        /** Log index of the operator's decision that this placement follows: see `AgentLoss`. */
        loss?: number | undefined;
        /** Agents of lower priority on that host that are preempted. */
        yielding?: readonly PreemptedAgent[] | undefined;
      }
    | { kind: 'agentPending'; agent: string; reason: string; decision: Decision }
    /**
     * `from`: the step from which the epoch went on; `returned`: whether the agent is back in the version before a
     * rollout.
     */
    | { kind: 'agentActive'; agent: string; epoch: number; from?: StepName | undefined; returned?: boolean | undefined }
    /** `surplusOf`: a group; the agent is deleted only if that group still has too many. */
    | { kind: 'agentDelete'; agent: string; surplusOf?: string | undefined }
    | { kind: 'agentGone'; agent: string; index: number }
    | ClosureCommand
    | AgentRecoverCommand
    | DrainCommand
    | MigrationCommand
    | TopicsCommand
    | PlanCommand
    | GroupCommand
    | BranchCommand
    | RolloutCommand
    | CrashLoopCommand
    | RebalanceCommand
    | { kind: 'timeoutsSet'; profile: TimeoutProfile }
    /** Proposed only when every member knows that version. */
    | { kind: 'logVersionRaise'; version: number }
    | ModuleCommand
    | ExitReasonCommand
    /**
     * Written by `conclave recover` into the log of a stopped node: a new cluster goes on from here, made of the
     * survivors, the first of which has this log. All other members are dead.
     */
    | {
        kind: 'clusterRecovered';
        from: string;
        cluster: string;
        lastTerm: number;
        lastIndex: number;
        survivors: NodeId[];
        lostVoters: NodeId[];
        /** Whether agents that lost a majority of their replicas go on from the state of the remaining ones. */
        olderState: boolean;
      }
    /**
     * Decides nothing: records the result of a command that leads to no other decision. Without `error`, nothing had to
     * be changed. `audited`: a change outside the log, for the audit trail.
     */
    | { kind: 'outcome'; error: ErrorBody | undefined; audited?: Change }
  );

export type CommandKind = Command['kind'];
export type CommandOf<K extends CommandKind> = Extract<Command, { kind: K }>;
/** A command before the leader adds its time. */
export type Draft = Command extends infer C ? (C extends Command ? Omit<C, 'atMs'> : never) : never;

/** Stands in every command that is stored as JSON. A command without it was written by an earlier release. */
export const commandFormat = 2;

export const encodeCommand = (command: Command, modules = noModules): Uint8Array =>
  modules.commands.get(command.kind)?.codec?.encode(command) ?? toBytes(toJson({ format: commandFormat, ...command }));

/**
 * Decodes what `encodeCommand` made. Throws `commandInvalid` if the log holds something that this program did not
 * write.
 */
export function decodeCommand(bytes: Uint8Array, modules: Registry): Command {
  try {
    return (modules.codecOf(bytes)?.decode(bytes) ?? fromJson(fromBytes(bytes))) as Command;
  } catch (error) {
    throw errors.commandInvalid({ reason: `unreadable log entry: ${String(error)}` });
  }
}

/** The nodes that log entries admit. A node that restarts takes their addresses as hints, not as decisions. */
export function joinsIn(entries: readonly Entry[], modules: Registry): Joiner[] {
  return entries.flatMap(({ kind, data }) => {
    if (kind !== entryKinds.command || modules.codecOf(data) !== undefined) return [];
    const command = decodeCommand(data, modules);
    return command.kind === 'membersJoin' ? command.joiners : command.kind === 'memberJoin' ? [command] : [];
  });
}

/**
 * Forgets members that are dead or have left, and to which nothing in the state refers. `since`: as the proposer saw
 * each.
 */
export interface MembersForgetCommand {
  kind: 'membersForget';
  members: { node: NodeId; since: number }[];
}
