import { type ConclaveError } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import { textHash } from '../../lib/text.ts';
import { isSameCode, isSameRuntime, neededCapabilities, runtimeOf } from '../model/agent-type.ts';
import { agentErrors } from '../model/errors.ts';
import { firstVersion } from '../model/mailbox.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { followsMax, type Rollout, type RunnableCode, type TypeCode, type TypeVersion } from '../model/rollout.ts';

/*
 * Which of two versions of a type is the later one decides between `migrate` and `rollback`. Within one cluster the numbers
 * say that. Code from another cluster gets whatever number is free, so from its arrival on the type records for each version
 * the hashes of the code that it follows (`TypeRecord.follows`), and only these decide.
 */

/** The version of a type or an agent; records leave out the first one. */
export const versionOf = ({ version = firstVersion }: { version?: number | undefined }): number => version;

/** The code of a version of a type; undefined when it is not kept any more. */
export function codeOf(type: TypeRecord, version: number): TypeCode | undefined {
  return version === versionOf(type) ? type : type.others?.find((other) => other.version === version);
}

/** The code of a version of a type, as a runner starts it; undefined when the version is not kept any more. */
export function runnableCodeOf(type: TypeRecord, version: number): RunnableCode | undefined {
  const code = codeOf(type, version);
  return code && { source: code.source, ...runtimeOf(code), isolation: type.isolation };
}

/** The code of a version of the type with that name; undefined when the type or the version is not kept any more. */
export function codeIn(state: ClusterState, name: string, version: number): TypeCode | undefined {
  const type = state.types.get(name);
  return type && codeOf(type, version);
}

/** Whether a type has dropped the code of a version that it had in the record `before`, or that it got since. */
export function hasDroppedCode(type: TypeRecord, before: TypeRecord | undefined): boolean {
  const lastOf = (record: TypeRecord): number => record.lastVersion ?? versionOf(record);
  const had = before === undefined ? [] : [before, ...(before.others ?? [])].map(versionOf);
  const from = before === undefined ? firstVersion : lastOf(before) + 1;
  const kept = [type, ...(type.others ?? [])].map(versionOf);
  const keptSince = kept.filter((version) => version >= from).length;
  return had.some((version) => !kept.includes(version)) || keptSince <= lastOf(type) - from;
}

/** The version of a type that has the same code; undefined if there is none. */
export function versionWith(type: TypeRecord, isSame: (code: TypeCode) => boolean): number | undefined {
  if (isSame(type)) return versionOf(type);
  return type.others?.find(isSame)?.version;
}

/** A type, and the number of one of its versions. */
export interface TypeWithCode {
  type: TypeRecord;
  version: number;
}

/** The type with one more version, which has the next number and is not the current one. */
function withAdded(state: ClusterState, known: TypeRecord, code: TypeCode): TypeWithCode | ConclaveError {
  const type = pruned(state, known);
  if (!hasCapacity(type)) return agentErrors.versionsTooMany({ type: type.type, max: limits.versionsOfTypeMax });
  const version = (type.lastVersion ?? versionOf(type)) + 1;
  return { type: { ...type, lastVersion: version, others: [...(type.others ?? []), { version, ...code }] }, version };
}

/** The type with a version that has this code: the one that it keeps, or else an added one. */
export function withCode(state: ClusterState, type: TypeRecord, code: TypeCode): TypeWithCode | ConclaveError {
  const version = versionWith(type, (other) => isSameCode(other, code));
  return version === undefined ? withAdded(state, type, code) : { type, version };
}

/** The capabilities that an agent requires of its node once it runs a version of its type. */
export function capabilitiesAt(
  type: TypeRecord,
  agent: Pick<AgentRecord, 'version' | 'capabilities'>,
  version: number,
): string[] {
  const before = codeOf(type, versionOf(agent));
  const after = codeOf(type, version);
  if (before === undefined || after === undefined || isSameRuntime(before, after)) return agent.capabilities;
  const own = neededCapabilities([], before);
  return neededCapabilities(
    agent.capabilities.filter((capability) => !own.includes(capability)),
    after,
  );
}

/** Makes another version the current one, and drops the versions that are no longer needed. */
export function withPresent(state: ClusterState, type: TypeRecord, version: number, previous?: number): TypeRecord {
  const code = codeOf(type, version);
  if (code === undefined) return type;
  const all: TypeVersion[] = [
    ...(type.others ?? []),
    { version: versionOf(type), source: type.source, ...runtimeOf(type) },
  ];
  const { interpreter: _interpreter, container: _container, ...rest } = type;
  const next = {
    ...rest,
    source: code.source,
    ...runtimeOf(code),
    version,
    ...(previous !== undefined && { previous }),
  };
  return pruned(state, { ...next, others: all.filter((other) => other.version !== version) });
}

/**
 * The type without the versions that are no longer needed. Kept are those that an agent runs or may need for its state,
 * the one before the current one, and those of a rollout.
 */
export function pruned(state: ClusterState, type: TypeRecord): TypeRecord {
  const needed = new Set([
    type.previous,
    type.rollout?.from,
    type.rollout?.to,
    ...state.federation.versionsAway(type.type),
  ]);
  for (const agent of state.agents.ofType(type.type)) {
    needed.add(versionOf(agent));
    needed.add(agent.writtenBy);
    // Agents that failed in different rollouts must not use up the versions of their type once they answer again.
    if (agent.active?.epoch !== agent.placement?.epoch) needed.add(agent.firstWrittenBy);
    if (agent.upgrade !== undefined) needed.add(agent.upgrade.from);
  }
  const others = type.others?.filter(({ version }) => needed.has(version) && version !== versionOf(type));
  const { others: _, ...rest } = type;
  return withKeptOrder(others === undefined || others.length === 0 ? rest : { ...rest, others });
}

/**
 * Why a type cannot have this source: a journal of flows and the state of an ordinary agent mean nothing to each other's
 * code.
 */
export function whyNotKind(known: TypeRecord, source = ''): string | undefined {
  const [has, gets] = [nodeCodeOf(known.source), nodeCodeOf(source)];
  if (has === gets) return undefined;
  return `the type ${known.type} has ${has ?? 'ordinary agents'}; use another type for ${gets ?? 'ordinary agents'}`;
}

/** Whether the type may have one more version. */
export const hasCapacity = (type: TypeRecord): boolean => (type.others?.length ?? 0) + 1 < limits.versionsOfTypeMax;

/** The type that was defined first among those that no agent, group or rollout uses. */
export const oldestUnused = (state: ClusterState): string | undefined => unusedTypes(state)[0];

/** The types that no agent, group or rollout uses, in the order in which they were defined. */
function unusedTypes({ agents, groups, types, federation }: ClusterState): string[] {
  const declared = new Set([...groups.values()].map(({ agentType }) => agentType));
  const isUsed = (type: string): boolean =>
    agents.hasType(type) || declared.has(type) || federation.versionsAway(type).length > 0;
  const unused = [...types.values()].filter(({ type, rollout }) => rollout === undefined && !isUsed(type));
  return unused.sort((a, b) => a.defined - b.defined).map(({ type }) => type);
}

/** The room that the next command needs in the table of types. */
export interface TypeDemand {
  wanted: string[];
  /** At a site, a type of home may evict only other types of home. */
  isOfHome?: true;
}

/** The unused types that may be evicted for the wanted ones, oldest first. */
export const spareTypes = (state: ClusterState, { wanted, isOfHome }: TypeDemand): string[] =>
  unusedTypes(state).filter(
    (type) => !wanted.includes(type) && (isOfHome !== true || state.federation.guestTypes.has(type)),
  );

/** Identifies code across clusters. The limits of a container are left out, since they change without a new version. */
function codeHashOf({ source, container }: TypeCode): string {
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

/**
 * Whether version `a` succeeds version `b`. Of two unrelated versions neither does, so both directions run `migrate`.
 */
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
 * The type after a user has deployed, or upgraded to, the version `target`. It becomes a successor of all code that is
 * not known to succeed it. A new version has no entry in `follows` yet and succeeds all code, as its number implies.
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
function withKeptOrder(type: TypeRecord): TypeRecord {
  if (type.follows === undefined) return type;
  const kept = new Set(versionsOf(type).map(({ version }) => String(version)));
  return {
    ...type,
    follows: Object.fromEntries(Object.entries(type.follows).filter(([version]) => kept.has(version))),
  };
}

/**
 * Whether an agent is being rolled back and has not answered in the older version yet. Its state may still be of the
 * newer version, and after the end of the rollout the agent would get no other code. An agent that failed in the newer
 * version is not kept on it. A rollout to an older version does not count: that version cannot read a state that the
 * version before the rollout can.
 */
export function isRollingBack(agent: AgentRecord, { since, to, phase, failed }: Rollout): boolean {
  const { id, upgrade, placement, active } = agent;
  if (phase !== 'back' || failed === id || upgrade?.rollout !== since || upgrade.stays !== undefined) return false;
  return versionOf(agent) < to && upgrade.returned !== true && active?.epoch !== placement?.epoch;
}

/**
 * The newer version whose `rollback` must convert an agent's state before an older one can run; needed until the older
 * one has answered.
 */
export function versionThatGives(agent: AgentRecord, rollout: Rollout, version: number): number | undefined {
  const now = versionOf(agent);
  if (version < now) return now;
  // If no node had both versions for long, the agent goes to a node that has only the older one.
  if (agent.upgrade?.left !== undefined) return undefined;
  return version === now && isRollingBack(agent, { ...rollout, failed: undefined }) ? rollout.to : undefined;
}

/** The fields of a placement that change the agent's version; none when the version stays. */
export function versionPlaced(
  { upgrade }: AgentRecord,
  { version, stays }: { version?: number | undefined; stays?: string | undefined } = {},
): { version?: number; stays?: string; waitsAnew?: boolean } {
  if (version === undefined) return {};
  if (stays !== undefined) return { version, stays };
  return upgrade?.left === undefined ? { version } : { version, waitsAnew: true };
}
