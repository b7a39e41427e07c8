import type { ProgramView } from '../interface/operation.ts';
import type { Member } from '../state-machine/cluster-state.ts';
import type { Load } from '../wire/message.ts';
import type { LoadBoard } from './load-board.ts';

type Loads = Pick<LoadBoard, 'of'>;

/** All programs from before nodes told theirs have this version and these formats. */
const untold = { version: '0.1.0', build: undefined, wire: 2, disk: 2 };
const textLengthMax = 64;

/**
 * The load report of the start that the log lists. An older leader leaves the fields that it does not know out of the
 * entry that admits a node, so the reports have them as well.
 */
function reportOf({ node, boot }: Member, loads: Loads): Load | undefined {
  const load = loads.of(node);
  return load?.boot === boot ? load : undefined;
}

/** The newest version of the log that a member's program is known to apply. */
export const logVersionKnownTo = (member: Member, loads: Loads): number =>
  member.profile.logVersion ?? reportOf(member, loads)?.logVersion ?? 1;

/** The program of a member; undefined while only its first load report can tell. */
export function programOf(member: Member, loads: Loads): ProgramView | undefined {
  const report = reportOf(member, loads);
  const told = member.profile.program ?? report?.program;
  const log = logVersionKnownTo(member, loads);
  if (told === undefined) return report && { ...untold, log };
  const { version, build, wire, disk } = told;
  return { version: version.slice(0, textLengthMax), build: build.slice(0, textLengthMax), wire, disk, log };
}
