import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { type LogFeature, logVersionFor, logVersion as newestVersion } from '../model/settings.ts';
import type { Member } from '../state-machine/cluster-state.ts';
import type { NodeId, Profile } from '../wire/message.ts';
import type { GoneMembers } from './gone-members.ts';
import type { LoadBoard } from './load-board.ts';
import { logVersionKnownTo } from './member-program.ts';

/** With more members, the limit of log version 1 is near. */
const manyMembers = 900;
const namesToldMax = 5;
/** A node that has left may only be restarting, or get its former program back, for so long, ms. */
export const mayReturnMs = 600_000;

/** The name under which the admission of a node's start is proposed. It tells which log version the node knows. */
export const nameOfJoin = ({
  node,
  start,
  profile,
}: {
  node: NodeId;
  start: string;
  profile?: Profile | undefined;
}): string => `${profile?.logVersion ?? 1} ${node} ${start}`;
const versionIn = (nameOfJoin: string): number => Number.parseInt(nameOfJoin, 10);

/** Whether a member is ignored in the check that all members know a log version. */
type Excuses = (member: Member) => boolean;

const leftOrLeaving =
  (leaving: NodeId | undefined): Excuses =>
  ({ membership, node }) =>
    membership === 'left' || node === leaving;

/**
 * The leader raises the version of the log when a feature needs that and every member's program knows the version, like
 * the cluster version of etcd. It does not do so earlier, because older nodes are shut out from then on.
 */
export class LogUpgrade {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #loads: LoadBoard;
  readonly #gone: Pick<GoneMembers, 'goneForMs'>;
  /** The members whose program may be older than this one. */
  readonly #behind: () => Member[];

  constructor(context: Context, decisions: Decisions, loads: LoadBoard, gone: Pick<GoneMembers, 'goneForMs'>) {
    this.#gone = gone;
    this.#context = context;
    this.#decisions = decisions;
    this.#loads = loads;
    const { members } = decisions.state;
    this.#behind = members.derive(() =>
      [...members.values()].filter(({ profile }) => (profile.logVersion ?? 1) < newestVersion),
    );
  }

  /** Raises the version for a cluster that has grown: it needs snapshots in steps, and soon the higher limits. */
  tick(): void {
    const { agents, members } = this.#decisions.state;
    const isLarge = agents.size > this.#context.settings.snapshotStepAgents || members.size > manyMembers;
    if (isLarge) this.raiseUnasked('largeCluster');
  }

  /**
   * Proposes the version that the feature needs, unless the log has it; a command that is proposed next is applied under
   * it. Returns the reason when that is not possible yet. The program of `leaving`, a node that is about to be removed,
   * does not count.
   */
  raise(feature: LogFeature, leaving?: NodeId): string | undefined {
    return this.#raise(feature, leftOrLeaving(leaving));
  }

  /**
   * Like `raise`, where no user has asked for a new feature. That must not shut out a node that is being restarted, so
   * one that has left and is not removed still counts for a while.
   */
  raiseUnasked(feature: LogFeature): string | undefined {
    const { removals } = this.#decisions.state.admissions;
    const staysAway = (member: Member): boolean =>
      removals.has(member.node) || this.#gone.goneForMs(member) >= mayReturnMs;
    return this.#raise(feature, (member) => member.membership === 'left' && staysAway(member));
  }

  /** Says which members need an upgrade before the feature can be used; undefined when none does. */
  whoIsTooOld(feature: LogFeature, leaving?: NodeId): string | undefined {
    return this.#whoIsTooOld(feature, leftOrLeaving(leaving));
  }

  #raise(feature: LogFeature, excuses: Excuses): string | undefined {
    const decisions = this.#decisions;
    const version = logVersionFor[feature];
    if (decisions.state.logVersion >= version || decisions.isProposed('logVersion', `${version}`)) return undefined;
    const isOlderJoining = decisions
      .proposed('memberJoin')
      .values()
      .some((name) => versionIn(name) < version);
    if (isOlderJoining || decisions.state.members.size === 0) return 'a node is joining';
    const reason = this.#whoIsTooOld(feature, excuses);
    if (reason === undefined) decisions.proposeOnce('logVersion', `${version}`, { kind: 'logVersionRaise', version });
    return reason;
  }

  #whoIsTooOld(feature: LogFeature, excuses: Excuses): string | undefined {
    const { logVersion } = this.#decisions.state;
    const version = logVersionFor[feature];
    // A dead member counts, since it may come back with the program that it had.
    const older = this.#behind().filter(
      (member) => logVersionKnownTo(member, this.#loads) < version && !excuses(member),
    );
    if (logVersion >= version || older.length === 0) return undefined;
    const names = older.slice(0, namesToldMax).map(({ profile }) => profile.name);
    const more = older.length > namesToldMax ? ` and ${older.length - namesToldMax} more` : '';
    return `every member needs a program of log version ${version}, so upgrade ${names.join(', ')}${more} first`;
  }
}
