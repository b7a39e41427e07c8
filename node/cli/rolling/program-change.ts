import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FleetError } from '../../../docker/fleet.ts';
import { buildOf, type Program, readProgram } from '../../../docker/program.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { Formats, NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { otherProtocol, protocolVersion } from '../client/greeting.ts';
import { accessHome } from '../local-cluster/home-access.ts';
import { claimHome } from '../local-cluster/home-claim.ts';
import { type Journal, noteInJournal, readJournal } from '../local-cluster/upgrade-journal.ts';
import { versionText } from '../output/program-text.ts';
import { type Change, type Goal, Roll, type RollOptions } from './roll.ts';

/** Limit for the agents that the journal names. */
const excusedMax = 10_000;

export interface UpgradeOptions extends RollOptions {
  /** The directory of a package or of its built program, or the beginning of a kept build. */
  to: string;
  /** Go to the program that the nodes had before the last upgrade, in place of `to`. */
  back?: boolean | undefined;
  dryRun?: boolean | undefined;
}

export interface Upgraded {
  version: string;
  build: string;
  /** The nodes in the order in which they were replaced, or would be, with the builds that they had. */
  nodes: { name: string; from: string | null }[];
  /** The build that `back` goes to; null if there is none. */
  previous: string | null;
  /** Whether the nodes were stopped, so that no two programs ran side by side. */
  were_stopped: boolean;
  /** Sentences about what changes beside the program. */
  notes: string[];
}

/** The program that the nodes are to get. */
export interface Target {
  program: Program;
  build: string;
  formats: Formats;
  /** The version with the build. */
  name: string;
}

/** Finds the program that the options name. Throws `FleetError` unless it has the protocol version of this command. */
export async function chooseTarget({ fleet, home, back, to }: UpgradeOptions): Promise<Target> {
  const kept = new KeptPrograms(home.directory);
  const directory = back ? previousIn(await readJournal(home), kept, fleet.name) : await directoryOf(to, kept);
  const program = await readProgram(directory);
  const { formats, version = '?' } = program;
  const build = buildOf(program.hash);
  const name = versionText({ version, build });
  if (formats?.wire === protocolVersion) return { program, build, formats, name };
  throw new FleetError(
    (formats?.wire ?? 0) > protocolVersion
      ? `${name} speaks a newer protocol than this command line. Nothing was changed. Run "upgrade-nodes" of that release.`
      : `${name} speaks an older protocol, and cannot read what this release stores. Nothing was changed. To return to that ` +
          'release, restore a backup of its time into a new cluster.',
  );
}

/**
 * Gives all nodes of a fleet another program of their protocol version, one after the other. Their settings stay. Throws
 * `FleetError`.
 */
export async function upgradeNodes(options: UpgradeOptions): Promise<Upgraded> {
  const { fleet, home, back, dryRun } = options;
  await using _claim = await claimHome(home);
  const roll = await Roll.open(options);
  const journal = await readJournal(home);
  const target = await chooseTarget(options);
  const { build } = target;
  const goal = await goalOf(target, options);
  const found = roll.changesFor(goal);
  // A second run must not excuse the agents that the first one broke. The way back has to excuse them.
  const goesOn = !back && journal.target === build && roll.setups.some((setup) => setup.build === build);
  if (goesOn && journal.excused !== undefined) roll.excused = new Set(journal.excused);
  const areStopped = await roll.areStopped(found);
  for (const { before } of found) checkCanReplace(before, target, areStopped, fleet.name);
  const changes = found.length === 0 || areStopped ? found : await roll.check(found, goal);
  const noted = back ? journal : withTarget(journal, build, changes);
  const from = (name: string) => roll.setups.find((setup) => setup.name === name)?.build ?? null;
  let names = changes.map(({ before }) => before.name);
  if (!dryRun && changes.length > 0) {
    await accessHome(home.directory, () => new KeptPrograms(home.directory).keep(target.program.directory));
    const excused = !back && roll.excused && roll.excused.size <= excusedMax ? [...roll.excused] : undefined;
    await noteInJournal(home, { ...noted, excused, migration: undefined });
    if (areStopped) await roll.prepare(changes);
    names = areStopped
      ? await roll.startStopped(changes, { ...goal, advice: adviceForStopped(fleet.name) })
      : await roll.run(changes, goal);
  }
  if (!dryRun && (changes.length > 0 || goesOn)) await noteInJournal(home, { excused: undefined });
  const base = changes.find(({ before }) => before.lacking.includes('--base'))?.after.container?.base;
  return {
    version: target.name,
    build,
    nodes: names.map((name) => ({ name, from: from(name) })),
    previous: noted.previous ?? null,
    were_stopped: areStopped,
    notes: base === undefined ? [] : [`The base image changes to ${base}.`],
  };
}

function previousIn({ previous }: Journal, kept: KeptPrograms, cluster: string): string {
  if (previous !== undefined && kept.has(previous)) return kept.directoryOf(previous);
  throw new FleetError(
    `Cluster "${cluster}" has no previous program: it has had no upgrade within one protocol version. Nothing ` +
      'was changed. Install the release that you want, and name its directory with "--to".',
  );
}

async function directoryOf(to: string, kept: KeptPrograms): Promise<string> {
  const found = [to, join(to, 'dist')].find((directory) => existsSync(join(directory, 'node.mjs')));
  if (found !== undefined) return resolve(found);
  const builds = await kept.builds();
  const [only, second] = builds.filter((build) => to !== '' && build.startsWith(to.replace(/^.*\+/, '')));
  if (only !== undefined && second === undefined) return kept.directoryOf(only);
  throw new FleetError(
    `${JSON.stringify(to)} is neither a directory with a built program nor one kept build (${builds.join(', ') || 'there are none'}). ` +
      'Nothing was changed. Name the directory of a package in which "npm run build" has run.',
  );
}

/** Notes the build that most nodes leave as the previous one. An upgrade that goes on after a stop keeps its note. */
function withTarget(journal: Journal, target: string, changes: readonly Change[]): Journal {
  const leaving = changes.map(({ before }) => before.build).filter((build) => build !== target);
  const [most] = [...Map.groupBy(leaving, (build) => build).values()].sort((a, b) => b.length - a.length);
  if (most === undefined || most[0] === journal.previous) return { ...journal, target };
  return { ...journal, target, previous: most[0] };
}

async function goalOf(target: Target, { fleet, back }: UpgradeOptions): Promise<Goal> {
  const { build, formats, name } = target;
  const base = (await fleet.replacer.given()).container?.base;
  const wanted = (setup: NodeSetup): NodeSetup | undefined => {
    if (setup.build === build && !setup.lacking.includes('--base')) return undefined;
    const { container } = setup;
    return {
      ...setup,
      build,
      formats,
      ...(container && { container: { ...container, base: base ?? container.base } }),
    };
  };
  const check: Goal['check'] = async ({ log_version: version }) => {
    if (version !== null && formats.log < version)
      throw unfit(target, `it reads the log up to version ${formats.log}, and the log has version ${version}`);
  };
  const command = `"conclave upgrade-nodes --back --name ${fleet.name}"`;
  const advice = `Both programs work side by side. The same command goes on${back ? '' : `; ${command} goes back`}.`;
  return { name, wanted, check, advice, isBack: back };
}

const adviceForStopped = (cluster: string): string =>
  `The same command goes on with the nodes that lack the program, and "conclave up --name ${cluster}" starts the others. ` +
  `To go back, run "conclave down --name ${cluster}" and "conclave upgrade-nodes --back --name ${cluster}".`;

/** Throws `FleetError` if the target cannot take the place of a node's program. */
function checkCanReplace({ name, formats }: NodeSetup, target: Target, isStopped: boolean, cluster: string): void {
  if (formats?.wire !== protocolVersion) throw otherProtocol(formats?.wire ?? 0, cluster);
  const { disk, log } = target.formats;
  if (disk < formats.disk)
    throw unfit(target, `it reads stores up to version ${disk}, and ${name} has one of version ${formats.disk}`);
  // Stopped nodes do not tell the cluster version, which may be the highest that their program knows.
  if (isStopped && log < formats.log)
    throw unfit(target, `it reads the log up to version ${log}, and that of ${name} may have version ${formats.log}`);
}

const unfit = ({ name }: Target, reason: string): FleetError =>
  new FleetError(
    `${name} cannot run in this cluster: ${reason}. No node was stopped for it. To return to that release, restore a backup ` +
      'of its time into a new cluster.',
  );
