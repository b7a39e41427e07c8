import type { Isolation } from './agent-spec.ts';
import { firstVersion } from './mailbox.ts';
import type { TypeRuntime } from './type-capability.ts';

/** Source and runtime of one version of a type. */
export interface TypeCode extends TypeRuntime {
  source: string;
}

/** Code as a runner starts it. */
export interface RunnableCode extends TypeCode {
  /** Whether the type's agents may share threads, if they run in threads; if left out, each agent has its own. */
  isolation?: Isolation | undefined;
}

/** A version of a type's code other than the present one, kept as long as an agent or a rollout may need it. */
export interface TypeVersion extends TypeCode {
  version: number;
}

/** Maximum number of hashes that a version follows. They may name code that its type no longer keeps. */
export const followsMax = 32;

/**
 * The version that a state names if it came from another cluster without the code that wrote it. It is negative, so no code
 * of this cluster takes the state for its own, and `migrate` still learns the number that the writer had.
 */
export const foreignVersion = (version: number): number => -Math.abs(version);

/** A start from a state that another version of the code wrote. */
export interface VersionChange {
  /** The version that wrote the state. */
  from: number;
  /** The version that is started. */
  to: number;
  /** Overrides the direction that the numbers suggest; see `isRollback`. */
  isBack?: boolean;
  /** Code of `from`, when that is the newer version: only the newer code can convert the state back. */
  newer?: TypeCode | undefined;
}

/**
 * Returns the version change that is needed to start an agent from a state that version `from` wrote; undefined when
 * the versions are the same.
 */
export function changeFor(
  {
    version: to = firstVersion,
    codeOf,
    isLater,
  }: {
    version?: number | undefined;
    codeOf?(version: number): TypeCode | undefined;
    isLater?(a: number, b: number): boolean;
  },
  from: number,
): VersionChange | undefined {
  if (from === to) return undefined;
  if (from < 0) return { from: -from, to, isBack: false };
  const isBack = isLater?.(from, to) ?? from > to;
  return { from, to, ...(isBack !== from > to && { isBack }), ...(isBack && { newer: codeOf?.(from) }) };
}

/** Whether the newer code's `rollback` converts the state. Otherwise the `migrate` of the code that starts does. */
export const isRollback = ({ from, to, isBack = to < from }: Versions): boolean => isBack;

/** Versions between which a state is converted. */
export type Versions = Pick<VersionChange, 'from' | 'to' | 'isBack'>;

/** Beginning of the reason when a start fails because the state cannot be converted back to an older version. */
export const noWayBack = 'there is no way back';
