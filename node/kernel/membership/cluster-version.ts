import type { Context } from '../interface/context.ts';
import type { ProgramView } from '../interface/views.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { logVersionOf } from '../model/settings.ts';
import type { Member } from '../state/cluster-state.ts';

const textLengthMax = 64;

/**
 * Raises the cluster version (`ClusterState.logVersion`) to the highest one that all members' binaries support, as etcd
 * does. Until the last node of a rolling upgrade runs the new binary, every node can be rolled back.
 */
export class ClusterVersion {
  readonly #context: Context;
  readonly #log: ReplicatedLog;

  constructor(context: Context, log: ReplicatedLog) {
    this.#context = context;
    this.#log = log;
  }

  /** For the leader. */
  tick(): void {
    const log = this.#log;
    const { members, admissions, logVersion } = log.state;
    let version = logVersionOf(this.#context.settings);
    // A proposed admission may bring a member with the previous release.
    if (version <= logVersion || members.size === 0 || log.countProposed('memberJoin') > 0) return;
    // A member that has died or left counts until it is removed or forgotten, since it may return with its old binary.
    for (const { node, profile } of members.values())
      if (!admissions.removals.has(node)) version = Math.min(version, profile.logVersion ?? logVersion);
    if (version > logVersion) log.proposeOnce('logVersion', '', { kind: 'logVersionRaise', version });
  }
}

/** The release with which a member last started; undefined if its profile names none. */
export function programOf({ profile: { program, logVersion: log } }: Member): ProgramView | undefined {
  if (program === undefined || log === undefined) return undefined;
  const { version, build, wire, disk } = program;
  return { version: version.slice(0, textLengthMax), build: build.slice(0, textLengthMax), wire, disk, log };
}
