import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { baseAfter } from '../../../docker/base-image.ts';
import { FleetError } from '../../../docker/fleet.ts';
import { buildOf, type Program, readProgram } from '../../../docker/program.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { askEach } from '../client/node-programs.ts';
import { accessHome } from '../local-cluster/home-access.ts';
import { claimHome } from '../local-cluster/home-claim.ts';
import { type Journal, noteInJournal, readJournal } from '../local-cluster/upgrade-journal.ts';
import { namesText, versionText } from '../output/program-text.ts';
import { baseNotes } from './base-notes.ts';
import { type Change, type Goal, Roll, type RollOptions } from './roll.ts';
import { memberOf, type Status } from './wellness.ts';

type Formats = NonNullable<Program['formats']>;

/** What every early build knows. The last of them knew log version 3, and came with HTTPS. */
const earlyFormats: Formats = { wire: 2, disk: 2, log: 1 };
const earlyLogMax = 3;
/** Limit for the agents that the journal names. */
const excusedMax = 10_000;

export interface UpgradeOptions extends RollOptions {
  /** The directory of a package or of its built program, or the beginning of a kept build. */
  to: string;
  /** Go to the program that the nodes had before the last upgrade, in place of `to`. */
  back?: boolean | undefined;
  dryRun?: boolean | undefined;
  /** Also rolls over nodes that do not understand what this release sends and stores. */
  unsafeMixedReleases?: boolean | undefined;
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
  /** Sentences about base images that change, or that stay with an old Node. */
  notes: string[];
}

/** Gives all nodes of a fleet one program, one after the other. Their settings stay. Throws `FleetError`. */
export async function upgradeNodes(options: UpgradeOptions): Promise<Upgraded> {
  const { fleet, home, back, dryRun } = options;
  const release = await claimHome(home);
  try {
    const roll = await Roll.open(options);
    const journal = await readJournal(home);
    const kept = new KeptPrograms(home.directory);
    const program = await readProgram(
      back ? previousIn(journal, kept, fleet.name) : await directoryOf(options.to, kept),
    );
    const build = buildOf(program.hash);
    const goal = await goalOf(program, roll, options);
    const found = roll.changesFor(goal);
    // A second run must not excuse the agents that the first one broke. The way back has to excuse them.
    const goesOn = !back && journal.target === build && roll.setups.some((setup) => setup.build === build);
    if (goesOn && journal.excused !== undefined) roll.excused = new Set(journal.excused);
    const areStopped = !back && (await roll.areStopped(found));
    const changes = found.length === 0 || areStopped ? found : await roll.check(found, goal);
    // Nothing has shown that the former program can run beside this one, so `--back` must not roll to it.
    const forward = areStopped
      ? { ...journal, target: build, previous: undefined }
      : withTarget(journal, build, changes);
    const noted = back ? journal : forward;
    const from = (name: string) => roll.setups.find((setup) => setup.name === name)?.build ?? null;
    const notes = baseNotes(roll.setups, goal);
    let names = changes.map(({ before }) => before.name);
    if (!dryRun && changes.length > 0) {
      await accessHome(home.directory, () => kept.keep(program.directory));
      const excused = !back && roll.excused && roll.excused.size <= excusedMax ? [...roll.excused] : undefined;
      await noteInJournal(home, { ...noted, excused });
      names = areStopped
        ? await roll.startStopped(changes, goal)
        : await roll.run(changes, { ...goal, advice: [...notes, goal.advice].join(' ') });
    }
    if (!dryRun && (changes.length > 0 || goesOn)) await noteInJournal(home, { excused: undefined });
    const version = versionText({ version: program.version, build });
    return {
      version,
      build,
      nodes: names.map((name) => ({ name, from: from(name) })),
      previous: noted.previous ?? null,
      were_stopped: areStopped,
      notes,
    };
  } finally {
    await release();
  }
}

function previousIn({ previous }: Journal, kept: KeptPrograms, cluster: string): string {
  if (previous !== undefined && kept.has(previous)) return kept.directoryOf(previous);
  throw new FleetError(
    `Cluster "${cluster}" has no previous program: it had no rolling upgrade, or that program was overwritten before. Nothing ` +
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
  return { ...journal, target, previous: most[0], previousLog: undefined };
}

async function goalOf(program: Program, roll: Roll, options: UpgradeOptions): Promise<Goal> {
  const { fleet, home, back, dryRun, unsafeMixedReleases } = options;
  const build = buildOf(program.hash);
  const name = versionText({ version: program.version, build });
  const base = (await fleet.replacer.given()).container?.base;
  const wanted = (setup: NodeSetup): NodeSetup | undefined => {
    if (setup.build === build && !setup.lacking.includes('--base')) return undefined;
    const { container } = setup;
    const next = base ?? (back ? container?.base : baseAfter(container?.base));
    return { ...setup, build, ...(container && { container: { ...container, base: next } }) };
  };
  const check = async (status: Status): Promise<void> => {
    if (!back && !unsafeMixedReleases) checkCanMix(status, fleet.name);
    const view = await tellingView(status, roll);
    const setups = await fleet.replacer.setups();
    const { previous, previousLog = 1 } = await readJournal(home);
    const seenLog = logReadBy(previous, setups, view);
    if (!dryRun && seenLog > previousLog) await noteInJournal(home, { previousLog: seenLog });
    const log = Math.max(build === previous ? previousLog : 1, logReadBy(build, setups, view));
    // Members with the same build show that it reads the log, even where no node tells the version.
    const isProven = setups.some(
      (setup) => setup.build === build && memberOf(status, setup.name)?.membership === 'alive',
    );
    const reason = whyUnfit(program.formats ?? { ...earlyFormats, log }, view, setups, isProven);
    if (reason !== undefined)
      throw new FleetError(`${name} cannot run in this cluster: ${reason}. No node was stopped for it.`);
  };
  const command = `"conclave upgrade-nodes --back --name ${fleet.name}"`;
  const advice = `Both programs work side by side. The same command goes on${back ? '' : `; ${command} goes back`}.`;
  return { name, wanted, check, advice, isBack: back };
}

/** Releases without the confinement have the same formats, but not the same commands in the log. */
function checkCanMix({ nodes }: Status, cluster: string): void {
  if (nodes.every((node) => 'confinement' in node)) return;
  throw new FleetError(
    `The nodes of cluster "${cluster}" have a release that must not run beside this one. Nothing was changed. Take a backup ` +
      `with that release. Then, with this one, run "conclave down --name ${cluster}" on every host, and this command again.`,
  );
}

/** Returns a status with the log version and the programs, which early builds leave out; the given one if none tells. */
async function tellingView(status: Status, roll: Roll): Promise<Status> {
  if (typeof status.log_version === 'number') return status;
  const views = await askEach<Status>(await roll.client(), '/status');
  return views.filter((view) => typeof view.log_version === 'number').sort((a, b) => b.index - a.index)[0] ?? status;
}

/** The log version that members with this build say they know. */
function logReadBy(build: string | undefined, setups: readonly NodeSetup[], view: Status): number {
  const members = setups.filter((setup) => setup.build === build).map(({ name }) => memberOf(view, name));
  // Just after its restart, a node may still be listed with the program that it had.
  const early = members.flatMap((member) => (member?.program?.build === null ? [member.program.formats.log] : []));
  return early.length === 0 ? 1 : Math.min(...early);
}

/** Says why a program with these formats cannot be a member; undefined when it can. */
export function whyUnfit(
  { wire, disk, log }: Formats,
  { log_version: told, nodes }: Pick<Status, 'log_version' | 'nodes'>,
  setups: readonly Pick<NodeSetup, 'name' | 'https'>[],
  isProven = false,
): string | undefined {
  if (typeof told === 'number' && log < told)
    return `it reads the log up to version ${log}, and the log has version ${told}, which cannot be lowered`;
  if (typeof told !== 'number' && log < earlyLogMax && !isProven)
    return 'neither it nor the nodes tell which versions of the log they read. Upgrade to this release first';
  const members = nodes.filter(({ membership }) => membership === 'alive');
  for (const { name, program } of members) {
    const own = program?.formats ?? earlyFormats;
    if (own.wire !== wire) return `it speaks wire version ${wire}, and ${name} version ${own.wire}`;
    if (own.disk > disk) return `it reads stores up to version ${disk}, and ${name} has one of version ${own.disk}`;
  }
  const secure = setups.filter(({ https }) => https).map(({ name }) => name);
  return log < earlyLogMax && secure.length > 0 ? `it does not know the HTTPS of ${namesText(secure)}` : undefined;
}
