import { kvLimits } from '../../../node/features/kv/module.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { Random } from '../../engine/random.ts';
import type { FaultKind } from '../../faults/catalog.ts';
import type { Plan } from '../../faults/plan.ts';
import type { MessageFillerSettings } from './message-filler.ts';
import { typeFillings } from './table-fillers.ts';
import { queueLimits, type TaskFillerSettings } from './task-filler.ts';

export interface FillerSettings {
  /** Whether a client fills the key-value space. */
  keys?: true;
  tasks?: TaskFillerSettings;
  /** Whether a client fills the entry nodes with requests that are no tasks. */
  requests?: true;
  messages?: MessageFillerSettings;
  /** Whether more nodes try to join in the end than the cluster admits. */
  members?: true;
  /** Whether a fork fills an agent's list of branches in the end, while a further branch has to begin. */
  forks?: true;
  /** How a client fills the table of types: by groups alone, or by restores as well. */
  types?: (typeof typeFillings)[number];
  /** Whether an operator drains the nodes in the `via` of a registrant. */
  via?: true;
}

/** The low value of each limit. The other clients leave much of it free, so they make progress once the fillers have stopped. */
const low = {
  kvKeysMax: 128,
  kvBytesMax: 8_192,
  branchesMax: 1,
  tasksPendingMax: 32,
  tasksPendingBytesMax: 32_768,
  agentEntryBytesMax: 16_384,
  agentQueueBytesMax: 16_384,
  hostQueueBytesMax: 32_768,
} satisfies Quotas;
const names = Object.keys(low) as (keyof typeof low)[];
const real = Object.fromEntries(names.map((name) => [name, { ...limits, ...kvLimits }[name]])) as Quotas;

/** The limits that the rest of a plan allows to lower. */
export interface Allowed extends Record<'keys' | 'branches' | 'forks' | 'tasks' | 'messages', boolean> {
  /** Number of tallies that have branches; 0 if branches need the real limit. */
  tallies: number;
  /** A limit that the plan's faults cannot exceed; undefined if none is known. */
  membersMax: number | undefined;
  /** How the table of types may be filled; undefined if it needs the real limit. */
  types: FillerSettings['types'] | undefined;
  /** Number of nodes that reach the registrants of remote agents; 0 if `via` needs the real limit. */
  reaching: number;
}

/** Limits with their low values, and the clients that fill them. */
interface Lowering {
  lowered: Partial<Quotas>;
  fillers: FillerSettings;
}

/** Draws which limits are lowered, among those that the rest of the plan allows; undefined if there is nothing to fill. */
export function drawQuotas(random: Random, allowed: Allowed): { quotas: Quotas; fillers: FillerSettings } | undefined {
  const queues = random.fork('quotas');
  const kept = random.fork('kept quotas');
  const drawn =
    drawCombined(queues, allowed) ??
    drawAlone(queues.fork('single quota'), allowed) ??
    drawKept(kept, allowed) ??
    drawTables(random.fork('table quotas'), allowed);
  if (drawn === undefined) return undefined;
  const forks = allowed.forks && drawn.lowered.branchesMax !== undefined && kept.fork('forks').chance(0.6);
  return { quotas: { ...real, ...drawn.lowered }, fillers: { ...drawn.fillers, ...(forks && { forks }) } };
}

/** Draws among the limits that can be lowered together. */
function drawCombined(random: Random, allowed: Allowed): Lowering | undefined {
  const keys = allowed.keys && random.fork('keys').chance(0.12);
  const branches = allowed.branches && random.fork('branches').chance(0.4);
  // One limit on tasks at a time: the lowest one would hide the others.
  const limit = random.pick(queueLimits);
  const tasks = allowed.tasks && random.fork('tasks').chance(0.45);
  if (!keys && !branches && !tasks) return undefined;
  const chosen = [
    keys && random.fork('space').pick(['kvKeysMax', 'kvBytesMax']),
    branches && 'branchesMax',
    tasks && limit,
  ];
  return {
    lowered: Object.fromEntries(Object.entries(low).filter(([name]) => chosen.includes(name))),
    fillers: { ...(keys && { keys }), ...(tasks && { tasks: { limit, holders: random.pick([1, 2, 3, 3]) } }) },
  };
}

/** Draws one of the limits that are lowered alone, since their fillers need all the capacity that the others would take. */
function drawAlone(random: Random, allowed: Allowed): Lowering | undefined {
  const lowering = (lowered: Partial<Quotas>, fillers: FillerSettings): Lowering => ({ lowered, fillers });
  const holders = random.fork('holders').pick([1, 2, 3, 3]);
  const { membersMax } = allowed;
  if (membersMax !== undefined && random.fork('members').chance(0.15))
    return lowering({ membersMax }, { members: true });
  if (allowed.tasks && allowed.messages && random.fork('outbox').chance(0.5))
    return lowering({ outboxBytesMax: 32_768 }, { messages: { holders } });
  // The other clients have far fewer requests under way at a node that has a leader.
  return random.fork('requests').chance(0.05) ? lowering({ forwardsPendingMax: 128 }, { requests: true }) : undefined;
}

/** Draws a limit on the branches that a node keeps, which is lowered alone as well. */
function drawKept(random: Random, allowed: Allowed): Lowering | undefined {
  if (allowed.tallies === 0 || !random.fork('branches').chance(0.15)) return undefined;
  return { lowered: { branchesKeptMax: random.pick([1, allowed.tallies]) }, fillers: {} };
}

/** Draws the limits at which an entry of a table is evicted for a new one: that on types, and that on a `via`. */
function drawTables(random: Random, allowed: Allowed): Lowering | undefined {
  const types = random.fork('types').chance(0.4) ? allowed.types : undefined;
  const viaMax = random.fork('via size').pick([1, 1, 2]);
  const via = allowed.reaching > viaMax && random.fork('via').chance(0.7);
  if (!types && !via) return undefined;
  return {
    // The filler uses up to 5 types at a time, and the other clients up to 13. So none of them may be refused.
    lowered: { ...(types && { typesMax: 20 }), ...(via && { viaMax }) },
    fillers: { ...(types && { types }), ...(via && { via }) },
  };
}

/** Checks the fillers and their limits in a replay file. */
export function areFillers(fillers: FillerSettings | null, quotas: Quotas | undefined): boolean {
  const { limit = 'tasksPendingMax', holders = 1 } = fillers?.tasks ?? {};
  const { requests, messages, members } = fillers ?? {};
  if ((fillers?.forks ?? true) !== true || (fillers?.via ?? true) !== true) return false;
  if (!typeFillings.includes(fillers?.types ?? 'groups')) return false;
  const filled = [
    ...names,
    ...(requests ? ['forwardsPendingMax' as const] : []),
    ...(messages ? ['outboxBytesMax' as const] : []),
    ...(members ? ['membersMax' as const] : []),
    ...(fillers?.types ? ['typesMax' as const] : []),
    ...(fillers?.via ? ['viaMax' as const] : []),
    ...(['branchesKeptMax', 'typesMax', 'viaMax'] as const).filter((name) => quotas?.[name] !== undefined),
  ];
  const counts = [holders, messages ? messages.holders : 1, ...filled.map((name) => quotas?.[name] ?? 0)];
  const areCounts = counts.every((n) => Number.isInteger(n) && n > 0);
  return fillers !== null && areCounts && queueLimits.includes(limit);
}

/** The limits that the rest of a plan allows to lower. */
export function allowedQuotas(plan: Plan): Allowed {
  const { settings = {}, tallies, disaster, registrants } = plan;
  const { stateChunkBytes = 0 } = settings;
  const canBranch = !disaster && !tallies?.isSplitAtEnd;
  // Other autonomous agents would take the capacity of the tallies' branches.
  const hasOthers =
    plan.picky || plan.namesakes?.isAutonomous || plan.extensions?.deployments.some(({ isAutonomous }) => isAutonomous);
  return {
    // `conclave recover` has no settings, and would apply the log under the real limits. Rare operations leave keys behind.
    keys: !disaster && !plan.rareOperations,
    branches: !disaster && tallies?.forkOperator !== undefined && !tallies.isSplitAtEnd,
    forks: canBranch && tallies !== undefined && tallies.plain > 0,
    // The agent needs capacity on the nodes, and its refusals must have no other cause.
    tasks: plan.agentsMax >= 100 && tallies?.flood?.atMs === undefined && settings.agentQueueMax === undefined,
    // Large messages take seconds to replicate in the smallest chunks.
    messages: stateChunkBytes > 200,
    tallies: canBranch && tallies !== undefined && !hasOthers ? tallies.merging + tallies.plain : 0,
    membersMax: membersMaxFor(plan),
    // Picky agents and extensions have many types.
    types: disaster || plan.picky || plan.extensions ? undefined : plan.upgrades ? 'groups' : 'restores',
    reaching:
      disaster || !registrants?.remoteAgents ? 0 : Math.ceil(plan.nodes / (registrants.reach === 'all' ? 1 : 2)),
  };
}

/** Kinds of which each strike may bring one new member: a further node, or the successor of a lost disk. */
const addingMembers: ReadonlySet<FaultKind> = new Set([
  'scale',
  'wipe',
  'bitRot',
  'lostWrites',
  'mixedStore',
  'olderCopy',
]);

/**
 * A limit on members that leaves capacity for every node that the faults may add; undefined if it would take many nodes
 * to reach it. A successor without capacity could wait forever, since a dead replica is a member until it is replaced.
 */
function membersMaxFor({ nodes, strikes, admissions, disaster }: Plan): number | undefined {
  const added = strikes.filter(({ kind }) => addingMembers.has(kind)).length;
  // In a smaller cluster a newcomer would be a replica for good, and could not free its slot.
  return admissions || disaster || nodes < limits.holdersMax || added > 3 ? undefined : nodes + added + 1;
}
