import type { TypeRecord } from '../../kernel/state/cluster-state.ts';
import { textHash } from '../../lib/text-hash.ts';
import { firstVersion } from '../model/mailbox.ts';
import { followsMax, type TypeCode, type TypeVersion } from '../model/version-change.ts';

/*
 * Which of two versions of a type is the later one decides between `migrate` and `rollback`. Within one cluster the numbers
 * say that. Code from another cluster gets whatever number is free, so from its arrival on the type records for each version
 * the hashes of the code that it follows (`TypeRecord.follows`), and only these decide.
 */

/** Names code in every cluster. The limits of a container are left out, since they change without a new version. */
export function codeHashOf({ source, container }: TypeCode): string {
  const text = `${container?.image ?? ''}\n${source}`;
  return ['high', 'low']
    .map((half) =>
      textHash(half + text)
        .toString(16)
        .padStart(8, '0'),
    )
    .join('');
}

const versionsOf = (type: TypeRecord): TypeVersion[] => [
  { ...type, version: type.version ?? firstVersion },
  ...(type.others ?? []),
];

/** Whether version `a` was written to follow version `b`. Of unrelated code neither is, so both directions migrate. */
export function isLater(type: TypeRecord | undefined, a: number, b: number): boolean {
  const { follows } = type ?? {};
  if (type === undefined || follows === undefined) return a > b;
  const [hashOfA, hashOfB] = [a, b].map((wanted) => {
    const code = versionsOf(type).find(({ version }) => version === wanted);
    return code && codeHashOf(code);
  });
  if (hashOfA === undefined || hashOfB === undefined || hashOfA === hashOfB) return a > b;
  const isAfter = follows[a]?.includes(hashOfB) === true;
  return isAfter && follows[b]?.includes(hashOfA) === true ? a > b : isAfter;
}

/** The hashes of the code that a version follows. They go with the version to another cluster. */
export function followedBy(type: TypeRecord, later: number): string[] {
  const earlier = versionsOf(type).filter(({ version }) => version < later);
  return type.follows?.[later] ?? earlier.map(codeHashOf);
}

/** `follows` for a type that gets a version from another cluster. */
export function followsAfterArrival(type: TypeRecord | undefined, arrived: number, follows: string[]) {
  const known = type === undefined ? [] : versionsOf(type).map(({ version }) => [version, followedBy(type, version)]);
  return { ...Object.fromEntries(known), [arrived]: follows } as Record<number, string[]>;
}

/**
 * The type once a user has deployed a version, or upgraded to it. That version follows all code that is not known to follow
 * it. A version that has just got its number has no list yet, and follows all code, as it would by its number.
 */
export function asTarget(type: TypeRecord, target: number): TypeRecord {
  const versions = versionsOf(type);
  const own = versions.find(({ version }) => version === target);
  if (type.follows === undefined || own === undefined) return type;
  const known = type.follows[target];
  const hash = codeHashOf(own);
  const earlier = versions.filter(({ version }) => version !== target && !(known && isLater(type, version, target)));
  const follows = { ...type.follows };
  for (const { version } of earlier) follows[version] = (follows[version] ?? []).filter((other) => other !== hash);
  follows[target] = [...new Set([...earlier.map(codeHashOf), ...(known ?? [])])].slice(0, followsMax);
  return { ...type, follows };
}

/** Drops the lists of versions that the type no longer keeps. */
export function withKeptOrder(type: TypeRecord): TypeRecord {
  if (type.follows === undefined) return type;
  const kept = new Set(versionsOf(type).map(({ version }) => String(version)));
  return {
    ...type,
    follows: Object.fromEntries(Object.entries(type.follows).filter(([version]) => kept.has(version))),
  };
}
