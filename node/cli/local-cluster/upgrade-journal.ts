import { readFile } from 'node:fs/promises';
import { type Fleet, FleetError, type FleetHome } from '../../../docker/fleet.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { journalFileOf, writePrivately } from './home.ts';
import { accessHome } from './home-access.ts';

const journalVersion = 1;

/** The node that is being replaced. */
export interface Step {
  /** What the node ran with. A container that is removed leaves no other record of its settings. */
  before: NodeSetup;
  /** Whether an operator had drained the node, so that it stays drained. */
  wasDrained: boolean;
}

/** What a rolling change remembers between commands, in `upgrade.json`. */
export interface Journal {
  /** The build that the last upgrade went to, and the one that it came from. */
  target?: string | undefined;
  previous?: string | undefined;
  /** The agents that did not run before the upgrade to `target` began. Omitted once it is complete, or if they are too many. */
  excused?: string[] | undefined;
  step?: Step | undefined;
  /** Set from the stop of nodes with an older protocol version until all nodes have started with `target`. */
  migration?: { backup: string | null } | undefined;
}

export async function readJournal(home: FleetHome): Promise<Journal> {
  const file = journalFileOf(home);
  try {
    const { version, ...journal } = JSON.parse(await readFile(file, 'utf8')) as Journal & { version: unknown };
    if (version === journalVersion) return journal;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {};
  }
  throw new FleetError(
    `${file} cannot be read: it is damaged, or a newer release wrote it. Nothing was changed. Use that release, or remove the ` +
      'file, which has only the notes of the last upgrade.',
  );
}

/** Changes these fields of the journal. The caller has the claim of the home. */
export async function noteInJournal(home: FleetHome, fields: Journal): Promise<void> {
  const text = `${JSON.stringify({ version: journalVersion, ...(await readJournal(home)), ...fields })}\n`;
  await accessHome(home.directory, () => writePrivately(journalFileOf(home), text));
}

/** Removes the kept programs that no node runs and no upgrade goes back to. */
export async function forgetUnusedPrograms(home: FleetHome, used: readonly (string | undefined)[]): Promise<void> {
  const { target, previous, step } = await readJournal(home);
  const needed = [...used, target, previous, step?.before.build];
  await accessHome(home.directory, () => new KeptPrograms(home.directory).keepOnly(needed));
}

/** Makes the container again that an interrupted replacement removed: `up` would make one without its settings. */
export async function restoreInterrupted(fleet: Fleet, home: FleetHome): Promise<void> {
  const { step } = await readJournal(home);
  if (step === undefined || (await fleet.list()).some(({ number }) => number === step.before.number)) return;
  await fleet.replacer.replace(step.before);
}
