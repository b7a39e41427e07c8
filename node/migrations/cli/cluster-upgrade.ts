/**
 * The upgrade of nodes that speak an older protocol version, and so cannot run beside nodes of this program: a backup, a
 * stop of all nodes, and a start with this program. Each node migrates its own data directory when it starts.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeMajorMin } from '../../../docker/base-image.ts';
import { FleetError } from '../../../docker/fleet.ts';
import { agentVariablesName } from '../../../docker/node-settings.ts';
import { lackedBy, withGiven } from '../../../docker/upgrade/given-settings.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { protocolVersion } from '../../cli/client/greeting.ts';
import { isExposedInPlain, withHttps } from '../../cli/commands/https.ts';
import { checkAgentVariables, timeoutMsDefault } from '../../cli/local-cluster/bring-up.ts';
import { accessHome } from '../../cli/local-cluster/home-access.ts';
import { claimHome } from '../../cli/local-cluster/home-claim.ts';
import { type Journal, noteInJournal, readJournal } from '../../cli/local-cluster/upgrade-journal.ts';
import { confirm } from '../../cli/output/confirm.ts';
import { type Console, exitCodes } from '../../cli/output/output.ts';
import { namesText } from '../../cli/output/program-text.ts';
import { chooseTarget, type Target, type Upgraded, type UpgradeOptions } from '../../cli/rolling/program-change.ts';
import { type Change, type Goal, Roll, RollStopped } from '../../cli/rolling/roll.ts';
import { isOut, type Status, watch, wellnessCheck, whyNotThere } from '../../cli/rolling/wellness.ts';
import { takeBackup } from '../../features/backup/cli/take-backup.ts';

/** Parts of the estimated downtime, s, on two busy cores. `stop` includes the election after the start. */
const downtimeS = { stop: 10, perProcess: 2, perContainer: 5, perAgent: 0.02 };
const exitCodeTimedOut = 124;

export interface MigrationOptions extends UpgradeOptions {
  console: Console;
  yes?: boolean | undefined;
  /** False to go without a backup. */
  backup?: boolean | undefined;
  passphraseFile?: string | undefined;
  unsafePlainHttp?: boolean | undefined;
}

export interface Migrated extends Upgraded {
  /** Estimated time in which the nodes of this host do not answer. */
  downtime_s: number;
  /** Path of the backup; null without one. */
  backup: string | null;
  /** The members on other hosts, which this command does not upgrade; null if they are unknown. */
  other_members: string[] | null;
}

const isOld = ({ formats }: NodeSetup): boolean => (formats?.wire ?? 0) < protocolVersion;

/** Whether a node of the fleet speaks an older protocol version, or an interrupted migration has nodes left to start. */
export async function needsMigration(options: UpgradeOptions): Promise<boolean> {
  if ((await Roll.open(options)).setups.some(isOld)) return true;
  const { target, migration } = await readJournal(options.home);
  return migration !== undefined && !options.back && target === (await chooseTarget(options)).build;
}

/** Upgrades the nodes of a fleet after the user has agreed. Throws `FleetError`, and `RollStopped` after the stop. */
export async function migrateCluster(options: MigrationOptions): Promise<Migrated> {
  await using _claim = await claimHome(options.home);
  const migration = await Migration.plan(options);
  return options.dryRun ? migration.result : await migration.run();
}

interface Plan {
  roll: Roll;
  target: Target;
  goal: Goal;
  /** Nodes that run are first, so that the first start says something about the program, and not about a broken node. */
  changes: Change[];
  /** True if the nodes run their former program, and this command stops them. */
  stops: boolean;
  /** True if an earlier run has asked and has begun. */
  isResumed: boolean;
  takesBackup: boolean;
  result: Migrated;
}

class Migration {
  readonly #options: MigrationOptions;
  readonly #plan: Plan;

  private constructor(options: MigrationOptions, plan: Plan) {
    this.#options = options;
    this.#plan = plan;
  }

  /** Makes all checks, and changes nothing. */
  static async plan(options: MigrationOptions): Promise<Migration> {
    const { fleet, home } = options;
    const roll = await Roll.open(options);
    const target = await chooseTarget(options);
    const { migration } = await readJournal(home);
    const { nodeName, joinAddress } = await home.hostSettings();
    const running = new Set((await fleet.list()).filter(({ state }) => state === 'running').map(({ name }) => name));
    const isRunning = ({ name }: NodeSetup): boolean => running.has(name);
    const areAllOld = roll.setups.every(isOld);
    const isResumed = migration !== undefined && !(areAllOld && roll.setups.every(isRunning));
    const stops = areAllOld && running.size > 0;

    // A host that has joined has no key for tokens, and the cluster needs only one backup.
    const wantsBackup = options.backup !== false && nodeName === undefined;
    const takesBackup = wantsBackup && !isResumed;
    if (takesBackup && running.size === 0) throw stoppedWithoutBackup(fleet.name);

    const getsHttps = !options.unsafePlainHttp && (await isExposedInPlain(options));
    const { goal, notes } = await goalOf(options, roll.setups, target, getsHttps);
    const changes = roll.setups
      .filter((setup) => !isRunning(setup) || goal.wanted(setup) !== undefined)
      .toSorted((a, b) => Number(isRunning(b)) - Number(isRunning(a)))
      .map((before) => ({ before, after: goal.wanted(before) ?? before }));
    for (const { after } of changes) await checkCanStart(after);

    const status = stops ? await statusOf(roll) : undefined;
    const isLocal = (member: string): boolean => roll.setups.some(({ name }) => name === member);
    const elsewhere = status?.nodes.filter((node) => node.status !== 'left' && !isLocal(node.name));
    const others = elsewhere?.map(({ name }) => name) ?? (joinAddress === undefined ? [] : null);
    if (others?.length !== 0) notes.push(otherHostsText(others));
    const perNodeS = fleet.kind === 'docker' ? downtimeS.perContainer : downtimeS.perProcess;
    const startS = perNodeS * changes.length + downtimeS.perAgent * (status?.agents.length ?? 0);
    const result: Migrated = {
      version: target.name,
      build: target.build,
      nodes: changes.map(({ before }) => ({ name: before.name, from: before.build ?? null })),
      previous: null,
      were_stopped: true,
      notes,
      downtime_s: Math.ceil((stops ? downtimeS.stop : 0) + startS),
      backup: takesBackup ? join(home.directory, 'before-upgrade.backup') : (isResumed && migration.backup) || null,
      other_members: others,
    };
    return new Migration(options, { roll, target, goal, changes, stops, isResumed, takesBackup, result });
  }

  get result(): Migrated {
    return this.#plan.result;
  }

  async run(): Promise<Migrated> {
    const { fleet, home, console, yes, unsafePlainHttp } = this.#options;
    const { roll, target, changes, isResumed, takesBackup, result } = this.#plan;
    const plan = planText(result, fleet.name);
    if (!isResumed) await confirm(plan, { yes }, console);
    if (!isResumed && yes) console.err.write(`${plan}\n`);
    await accessHome(home.directory, () => new KeptPrograms(home.directory).keep(target.program.directory));
    await withHttps(this.#options, { unsafePlainHttp, rolling: true, joins: false }, async () => {
      await home.addJoinKey();
      // Images are built before the backup, so that little is written between the backup and the stop.
      await roll.prepare(changes);
      if (takesBackup) await this.#backUp(result.backup as string);
      this.#options.signal?.throwIfAborted();
      await this.#restart();
    });
    const notes = result.other_members?.length === 0 ? await this.#untilWell() : [];
    return { ...result, notes: [...result.notes, ...notes] };
  }

  async #backUp(out: string): Promise<void> {
    const { console, passphraseFile, signal } = this.#options;
    try {
      await takeBackup(await this.#plan.roll.client(), console, { out, passphraseFile });
    } catch (error) {
      signal?.throwIfAborted();
      throw new FleetError(
        `${(error as Error).message}\nThe upgrade has no backup, so no node was stopped. Correct the cause, or save the data ` +
          'in another way and add "--no-backup".',
        exitCodes.failed,
        { cause: error },
      );
    }
  }

  async #restart(): Promise<void> {
    const { fleet, home, onProgress } = this.#options;
    const { roll, target, changes, stops, result } = this.#plan;
    const goal = { ...this.#plan.goal, advice: recoveryAdvice(fleet.name, result.backup) };
    const journal: Journal = { target: target.build, previous: undefined, excused: undefined };
    await noteInJournal(home, { ...journal, migration: { backup: result.backup } });
    if (stops) {
      onProgress?.({ phase: 'nodes', text: 'stopping all nodes' });
      await fleet.stopAll().catch((error: Error) => {
        throw new RollStopped(`${error.message}\n${goal.advice}`, exitCodes.failed, { cause: error });
      });
      await roll.startStopped(changes.slice(0, 1), goal).catch((error: RollStopped) => this.#putBack(error));
    }
    await roll.startStopped(changes.slice(stops ? 1 : 0), goal);
    await noteInJournal(home, { migration: undefined });
  }

  /**
   * Starts all nodes with their former program after the first one has ended with the new one, and throws. That node is
   * last, because its former program refuses the data directory if the migration had begun.
   */
  async #putBack(failure: RollStopped): Promise<never> {
    const { fleet, home, signal, onProgress } = this.#options;
    const { roll, changes, result } = this.#plan;
    const isAnyRunning = (await fleet.list()).some(({ state }) => state === 'running');
    // The first release kept no copy of its program, and noted no formats.
    if (signal?.aborted || isAnyRunning || changes.some(({ before }) => before.formats === undefined)) throw failure;
    onProgress?.({ phase: 'nodes', text: 'the new program does not start, so all nodes get their former one' });
    const reason = (failure.cause as Error).message;
    const back = changes.map(({ before, after }) => ({ before: after, after: before })).toReversed();
    const advice = `Before that, the new program failed: ${reason}\n${recoveryAdvice(fleet.name, result.backup)}`;
    await roll.startStopped(back, {
      name: 'the former program',
      wanted: (setup) => (isOld(setup) ? undefined : setup),
      advice,
    });
    await noteInJournal(home, { migration: undefined });
    throw new RollStopped(
      `${reason}\nAll nodes run their former program again, with all their data. ${retryAdvice}`,
      failure.exitCode,
    );
  }

  /** Returns a note about the agents that do not run, if there are any. */
  async #untilWell(): Promise<string[]> {
    const { fleet, timeoutMs = timeoutMsDefault, signal, onProgress } = this.#options;
    const { roll, target } = this.#plan;
    const whyUnwell = wellnessCheck(() => true);
    const missing = (status: Status | undefined): string[] => {
      if (status === undefined) return [];
      const away = roll.setups.flatMap(({ name }) => whyNotThere(status, name, target.build) ?? []);
      return away.length > 0 ? away : whyUnwell(status);
    };
    const seen = await watch({ client: () => roll.client(), withinMs: timeoutMs, missing, signal }).catch(
      (error: Error) => ({ ok: false, reasons: signal?.aborted ? 'the wait was interrupted' : error.message }) as const,
    );
    if (!seen.ok) {
      throw new RollStopped(
        `All nodes run ${target.name}, but the cluster is not well yet: ${seen.reasons}. "conclave nodes wait --name ` +
          `${fleet.name}" waits longer, and "conclave verify --name ${fleet.name}" says what to do.`,
        signal?.aborted ? exitCodes.interrupted : exitCodeTimedOut,
      );
    }
    onProgress?.({ phase: 'cluster', text: 'the cluster is well', done: true });
    const out = seen.status.agents.filter(isOut).map(({ id }) => id);
    return out.length === 0 ? [] : [`These agents do not run: ${namesText(out)}. "conclave agents" says why.`];
  }
}

/**
 * The nodes get the variables and options of this command, as stopped nodes get those of `up`: there is no other way to
 * correct a setting that the new program rejects.
 */
async function goalOf({ fleet }: MigrationOptions, setups: readonly NodeSetup[], target: Target, getsHttps: boolean) {
  const given = await fleet.replacer.given();
  const { name, build, formats } = target;
  const wanted = (setup: NodeSetup): NodeSetup | undefined => {
    const https = getsHttps || setup.https;
    if (setup.build === build && setup.https === https && lackedBy(setup, given).length === 0) return undefined;
    const next = { ...withGiven(setup, given), build, formats, https };
    // The version of Node in another base is not known before a container has it.
    if (next.container && setup.lacking.includes('--base')) next.container.nodeMajor = undefined;
    return next;
  };
  const settings = [...new Set(setups.flatMap((setup) => lackedBy(setup, given)))];
  const notes = [
    ...(settings.length > 0 ? [`The nodes get these settings of this command: ${settings.join(', ')}.`] : []),
    ...(getsHttps ? [httpsNote] : []),
  ];
  const goal: Goal = { name, wanted, advice: retryAdvice };
  return { goal, notes };
}

/** Throws `FleetError` for a setup with which 0.1.0 has started, and this program would not. */
async function checkCanStart({ name, settings, container }: NodeSetup): Promise<void> {
  const { nodeMajor = nodeMajorMin, secrets } = container ?? {};
  if (nodeMajor < nodeMajorMin) {
    throw new FleetError(
      `The base image of ${name} has Node ${nodeMajor}, and this release needs Node ${nodeMajorMin}. Nothing was changed. Name ` +
        `another image, as in "--base node:${nodeMajorMin}-bookworm-slim".`,
    );
  }
  const file = settings[agentVariablesName];
  if (secrets?.agentVariables) checkAgentVariables(Buffer.from(secrets.agentVariables, 'base64'));
  else if (file) checkAgentVariables(await readFile(file).catch(() => undefined));
}

/** Undefined if the nodes do not tell it, or this host has no token. */
const statusOf = (roll: Roll): Promise<Status | undefined> =>
  roll
    .client()
    .then((client) => client.get<Status>('/status'))
    .catch(() => undefined);

/** Describes the upgrade before it begins. */
export function planText({ version, nodes, downtime_s: seconds, backup, notes }: Migrated, cluster: string): string {
  const names = namesText(nodes.map(({ name }) => name));
  return [
    `The nodes of cluster "${cluster}" speak an older protocol than ${version}, so they cannot be upgraded one by one.`,
    backup === null ? 'No backup is taken here.' : `A backup goes to ${backup}.`,
    `Then ${names} ${nodes.length === 1 ? 'is' : 'are'} stopped and started with the new program, which takes about ${seconds} s.`,
    ...notes,
    'Afterwards the former program cannot read their data.',
  ].join('\n');
}

const httpsNote =
  'Other machines may reach the API, so the nodes get HTTPS, which clients have to use. "--unsafe-plain-http" keeps plain HTTP.';

const otherHostsText = (others: readonly string[] | null): string =>
  `Members on other hosts${others === null ? '' : ` (${namesText(others)})`} are cut off from these nodes until "conclave ` +
  'upgrade-nodes" has run there too. Only the side with most voters works meanwhile.';

const retryAdvice =
  'Correct the cause, and run the same command again: it gives the nodes the CONCLAVE_ variables that it is run with.';

function recoveryAdvice(cluster: string, backup: string | null): string {
  const advice = `No data is lost. ${retryAdvice}`;
  if (backup === null) return advice;
  return (
    `${advice} To return to the former release instead, delete the nodes with "conclave down --volumes --name ${cluster}", ` +
    `start new ones with that release, and run its "conclave restore ${backup}". That loses tokens, the values of secrets, ` +
    `and what was written after the backup.`
  );
}

const stoppedWithoutBackup = (cluster: string): FleetError =>
  new FleetError(
    `The nodes of cluster "${cluster}" speak an older protocol and are stopped, so no backup can be taken before their data is ` +
      'migrated. Nothing was changed. Start them with "conclave up" of their own release and run this again, or add "--no-backup".',
  );
