import { limits, type Quotas } from '../../../node/core/model/settings.ts';
import type { Random } from '../../engine/random.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';
import { KeyFiller } from './key-filler.ts';
import { queueLimits, TaskFiller, type TaskFillerSettings, timerLimits } from './task-filler.ts';

export interface FillerSettings {
  /** Whether a client fills the key-value space. */
  keys?: true;
  tasks?: TaskFillerSettings;
}

/** The low value of each limit. The other clients leave much of it free, so they get on once the fillers have stopped. */
const low: Quotas = {
  kvKeysMax: 128,
  kvBytesMax: 8_192,
  branchesMax: 1,
  tasksPendingMax: 32,
  tasksPendingBytesMax: 32_768,
  agentEntryBytesMax: 16_384,
  agentQueueBytesMax: 16_384,
  hostQueueBytesMax: 32_768,
  clientsMailboxBytesMax: 16_384,
};
const names = Object.keys(low) as (keyof Quotas)[];

/** Draws which limits are lowered, among those that the rest of the plan allows; undefined if there is nothing to fill. */
export function drawQuotas(
  random: Random,
  allowed: Record<'keys' | 'branches' | 'tasks' | 'timers', boolean>,
): { quotas: Quotas; fillers: FillerSettings } | undefined {
  const keys = allowed.keys && random.fork('keys').chance(0.12);
  const branches = allowed.branches && random.fork('branches').chance(0.4);
  // One limit on tasks at a time: the lowest one would hide the others.
  const limit = random.pick(allowed.timers && random.chance(0.5) ? timerLimits : queueLimits);
  const tasks = allowed.tasks && random.fork('tasks').chance(0.45);
  if (!keys && !branches && !tasks) return undefined;
  const lowered = [
    keys && random.fork('space').pick(['kvKeysMax', 'kvBytesMax']),
    branches && 'branchesMax',
    tasks && limit,
  ];
  return {
    quotas: Object.fromEntries(names.map((name) => [name, (lowered.includes(name) ? low : limits)[name]])) as Quotas,
    fillers: { ...(keys && { keys }), ...(tasks && { tasks: { limit, holders: random.pick([1, 2, 3, 3]) } }) },
  };
}

/** Checks the fillers and their limits in a replay file. */
export function areFillers(fillers: FillerSettings | null, quotas: Quotas | undefined): boolean {
  const { limit = 'timersMax', holders = 1 } = fillers?.tasks ?? {};
  const areCounts = [holders, ...names.map((name) => quotas?.[name] ?? 0)].every((n) => Number.isInteger(n) && n > 0);
  return fillers !== null && areCounts && [...queueLimits, ...timerLimits].includes(limit);
}

export const fillersOf = (
  world: World,
  ledger: Ledger,
  fillers: FillerSettings | undefined,
  quotas: Quotas,
): Participant[] => [
  ...(fillers?.keys ? [new KeyFiller(world, quotas)] : []),
  ...(fillers?.tasks ? [new TaskFiller(world, ledger, fillers.tasks, quotas)] : []),
];
