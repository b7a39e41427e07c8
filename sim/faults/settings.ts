import { type TaskLimits, taskLimits } from '../../node/agents/model/task.ts';
import { eventLevels } from '../../node/kernel/model/event-codes.ts';
import { defaultSettings, type Settings, timeoutProfileNames } from '../../node/kernel/model/settings.ts';
import { Random } from '../engine/random.ts';

/** The values that a node's environment can give the settings that may differ between nodes. */
const possible = {
  leaseReads: [false, true],
  votersMax: [3, 4, 5, 6, 7],
  timeoutProfile: timeoutProfileNames,
} as const;

type Name = keyof typeof possible;

/**
 * Settings that differ between the nodes, and between the starts of one node, as during a rolling change. Each start
 * picks one value from each list.
 */
export type MixedSettings = { [K in Name]?: Settings[K][] };

interface Planned {
  seed: string;
  settings?: Partial<Settings>;
  mixedSettings?: MixedSettings;
}

/** Draws the settings that differ, each in a part of the runs. `areFaultsChosen`: only lease reads may differ. */
export function drawMixedSettings(
  random: Random,
  clockDriftMax: number,
  areFaultsChosen: boolean,
): Pick<Planned, 'mixedSettings'> {
  const isMixed = (name: Name, chance: number): boolean => random.fork(name).chance(chance);
  const mixedSettings: MixedSettings = {};
  if (clockDriftMax <= leaseDriftMax && isMixed('leaseReads', 0.3)) mixedSettings.leaseReads = [false, true];
  if (!areFaultsChosen && isMixed('votersMax', 0.05)) mixedSettings.votersMax = [3, 5, 7];
  if (!areFaultsChosen && isMixed('timeoutProfile', 0.03)) mixedSettings.timeoutProfile = [...timeoutProfileNames];
  return Object.keys(mixedSettings).length === 0 ? {} : { mixedSettings };
}

/** The values of the mixed settings for one start of a node; `start` is its name. */
export function settingsOfStart({ seed, mixedSettings = {} }: Planned, start: string): Partial<Pick<Settings, Name>> {
  const pick = (name: string, values: readonly unknown[]) => new Random(seed).fork(`${name} of ${start}`).pick(values);
  return Object.fromEntries(Object.entries(mixedSettings).map(([name, values]) => [name, pick(name, values)]));
}

/** All values that a setting may have at some node of a run. */
export function valuesOf<K extends Name>({ settings, mixedSettings }: Planned, name: K): readonly Settings[K][] {
  return mixedSettings?.[name] ?? [{ ...defaultSettings, ...settings }[name]];
}

/** Checks the mixed settings in a replay file. */
export function areMixedSettings(mixed: MixedSettings | null): boolean {
  const isList = ([name, values]: [string, unknown]): boolean =>
    Object.hasOwn(possible, name) &&
    Array.isArray(values) &&
    values.length > 0 &&
    values.every((value) => (possible[name as Name] as readonly unknown[]).includes(value));
  return typeof mixed === 'object' && mixed !== null && Object.entries(mixed).every(isList);
}

/**
 * Largest drift of a clock in runs with lease reads. The slowest clock then runs at just over 90 % of the fastest,
 * which is the limit that `clockDriftMax` of the consensus options sets.
 */
export const leaseDriftMax = 0.05;

/** Draws the settings of the nodes, which are the same at all of them unless `MixedSettings` overrides them. */
export function drawSettings(random: Random, clockDriftMax: number): Partial<Settings> {
  return {
    votersMax: random.fork('voters').pick([3, 5, 5, 7]),
    leaseReads: clockDriftMax <= leaseDriftMax && random.fork('leases').chance(0.4),
    compactEntries: random.pick([10, 50, 250, 8_192]),
    keptEntries: random.pick([0, 5, 50]),
    // A snapshot then takes some dozen steps, between which the node may crash or install another one.
    snapshotStepAgents: random.fork('snapshots').pick([2, 1_000]),
    snapshotPartBytes: 4_096,
    // States of some hundred bytes then have many parts, and parts and changes alternate every few tasks.
    statePartBytes: random.pick([16, 100, 16_384]),
    stateInlineBytes: random.pick([0, 64, 300, 4_096]),
    stateChangesMax: random.pick([2, 8, 256]),
    stateChangesBytesMax: random.pick([64, 1_000, 500_000]),
    // Many steps then have several entries, and few agents fit into the one entry that replaces all rows.
    stateChunkBytes: random.pick([200, 1_000, 262_144]),
    ...drawReplicaLogs(random.fork('replica logs')),
    // Every step then needs capacity, and only some are in flight to a replica.
    stepWindowBytes: random
      .fork('step window')
      .pick([1_000, defaultSettings.stepWindowBytes, defaultSettings.stepWindowBytes]),
    copyIdleMs: random.pick([1_500, 10_000]),
    // Messages to an agent that is away for a moment are then sent again, with others behind them.
    messageTryMs: random.fork('messages').pick([300, 1_500, 30_000]),
    // A host without an answer from a leader soon resumes its tasks, though the agent may be placed elsewhere by then.
    handoverHoldMs: random.pick([50, 1_000]),
    // Preparations sometimes take some seconds.
    migrationTimeoutMs: random.fork('moves').pick([3_000, 60_000]),
    // Few agents are unavailable for half a minute.
    rolloutPatienceMs: random.pick([2_000, 8_000, 30_000]),
    // A node that is away for some seconds may be forgotten before it returns.
    memberForgetMs: random.fork('forget').pick([1_000, 86_400_000]),
    // Some nodes give up before they reach a leader again, and have to say what became of the command.
    operationTimeoutMs: random.fork('operations').pick([2_000, 15_000]),
    ...drawRebalancing(random.fork('rebalance')),
    ...drawOverlay(random.fork('overlay')),
    ...(random.fork('health').chance(0.5) && hasty),
    ...drawTransfers(random.fork('transfers')),
    ...drawSmallLimits(random.fork('small limits')),
    ...drawEnvironment(random.fork('environment')),
  };
}

/** Draws when replicas fold and forget their steps. In most runs a replica that is away for a moment needs a copy. */
function drawReplicaLogs(random: Random): Partial<Settings> {
  if (random.chance(0.15)) return {};
  return {
    foldBytes: random.pick([1, 2_000, defaultSettings.foldBytes]),
    foldAfterMs: random.pick([50, 500, defaultSettings.foldAfterMs]),
    unfoldedBytesMax: random.pick([2_000, 20_000, defaultSettings.unfoldedBytesMax]),
    keptStepsBytesMax: random.pick([4_000, 20_000, defaultSettings.keptStepsBytesMax]),
    keptStepsMsMax: random.pick([500, 2_000, defaultSettings.keptStepsMsMax]),
    copyPieceBytes: random.pick([1_000, 4_000, defaultSettings.copyPieceBytes]),
    scrubEveryMs: random.pick([2_000, 10_000, defaultSettings.scrubEveryMs]),
    // Most agents then count as large: they prefer hosts that have their rows, and new replicas begin as learners.
    ...(random.chance(0.3) && { quickCopyBytesMax: 200 }),
  };
}

/** Draws limits whose defaults only large clusters, large states, long faults or bursts of commands reach. */
function drawSmallLimits(random: Random): Partial<Settings> {
  if (!random.chance(0.25)) return {};
  return {
    placementsInFlightMax: random.pick([1, 2, 64]),
    ratedMax: random.pick([1, 1, 64]),
    recoveryTimeoutMs: random.pick([1_500, 4_000, 15_000]),
    copiesMax: random.pick([1, defaultSettings.copiesMax]),
    drainMovesMax: random.pick([1, 16]),
    compactBytes: random.pick([4_000, defaultSettings.compactBytes]),
    consensusLimits: {
      entriesPerMessageMax: random.pick([1, 4, 256]),
      messagesInFlightMax: random.pick([2, 16]),
      backlogEntriesMax: random.pick([4, 16, 4_096]),
      committedPerOutputMax: random.pick([1, 1_024]),
      snapshotChunkBytes: random.pick([1_000, 5_000]),
      snapshotChunksInFlightMax: random.pick([1, 4]),
      directLearnersMin: random.pick([1, 8]),
      largeClusterAbove: random.pick([2, 8, 8]),
      bytesInFlightMin: random.pick([1_000, 64 * 1024]),
    },
  };
}

/** Many steps, tasks and answers are then pulled in fragments, and wait for credit and for memory. */
function drawTransfers(random: Random): Partial<Settings> {
  if (!random.chance(0.3)) return {};
  const fragmentBytes = random.pick([300, 4_096]);
  return {
    eagerBytesMax: random.pick([200, 1_000]),
    fragmentBytes,
    windowBytesMin: random.pick([16, 64]) * fragmentBytes,
    assemblingBytesMax: random.pick([20_000, defaultSettings.assemblingBytesMax]),
  };
}

/** Draws limits on tasks that the ordinary load reaches; none in most runs. */
export function drawTaskLimits(random: Random): Partial<TaskLimits> {
  if (!random.chance(0.2)) return {};
  const agentQueueMax = random.pick([2, 4, 8]);
  return {
    agentQueueMax,
    agentEntryMax: random.pick([1.5 * agentQueueMax, taskLimits.agentEntryMax]),
  };
}

/** Draws the rarer settings of a node's environment, each in a tenth of the runs. */
function drawEnvironment(random: Random): Partial<Settings> {
  const isSet = (): boolean => random.chance(0.1);
  return {
    ...(isSet() && { votersMax: random.pick([4, 6]) }),
    ...(isSet() && { timeoutProfile: random.pick(['wan', 'busy'] as const) }),
    ...(isSet() && longStop),
    ...(isSet() && { webhookLevel: random.pick(eventLevels) }),
  };
}

/** The settings under a `CONCLAVE_STOP_TIMEOUT` that is 20 s above its default. */
const longStop: Partial<Settings> = {
  stopDrainMs: defaultSettings.stopDrainMs + 20_000,
  leaveTimeoutMs: defaultSettings.leaveTimeoutMs + 20_000,
};

/**
 * Draws settings for connections. In some runs a few nodes behave as those of a large cluster: each keeps connections to
 * some of the others only. Fewer of them vote, as voters are always connected to each other.
 */
function drawOverlay(random: Random): Partial<Settings> {
  if (!random.chance(0.35)) return {};
  return {
    fullMeshMax: random.pick([2, 3, 4]),
    watchersMax: random.pick([1, 2]),
    votersMax: random.pick([3, 3, 5]),
    connectionIdleMs: random.pick([500, 2_000, 10_000]),
  };
}

/** Draws settings for rebalancing. In half of the runs agents are rebalanced between two faults, or during them. */
function drawRebalancing(random: Random): Partial<Settings> {
  if (random.chance(0.5)) return {};
  return {
    rebalanceEveryMs: random.pick([500, 2_000, 10_000]),
    rebalanceCalmMs: random.pick([100, 500, 2_000]),
    rebalanceCoolDownMs: random.pick([3_000, 8_000, 20_000]),
  };
}

/**
 * Settings with which nodes become unhealthy and healthy again within a run, and start their agents one after the
 * other.
 */
const hasty: Partial<Settings> = {
  healthEveryMs: 100,
  degradedAfterMs: 200,
  wellAfterMs: 1_000,
  emptyPauseMs: 200,
  startsPerNodeMax: 1,
  startFailuresMax: 1,
  startPauseMsMin: 500,
  startPauseMsMax: 4_000,
};
