import { randomBytes } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { type Command, Option } from 'commander';
import type { Session } from '../../../cli/client/session.ts';
import { loadBundle } from '../../../cli/commands/load-bundle.ts';
import { readVersion } from '../../../cli/commands/version.ts';
import { shortId } from '../../../cli/output/cluster-table.ts';
import { CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { exitCodes, print, tableOf } from '../../../cli/output/output.ts';
import { printable, quoted } from '../../../cli/output/terminal-text.ts';
import { encrypted } from '../host/file/encryption.ts';
import { writeBackup } from '../host/file/records.ts';
import type * as Recoverer from '../host/recover/main.ts';
import type { Salvage, SalvagedAgent } from '../host/recover/main.ts';
import { passphraseOption, readPassphrase } from './backup-file.ts';

const help = `
For a cluster that lost the majority of its voters for good: a new cluster, with
another id, continues from the log of the best surviving node. What only the
lost nodes knew is lost. Stop every node first. The directories are those that
CONCLAVE_DATA names; with "conclave up --processes" they are
.conclave/<cluster>/nodes/<node>/data. Begin with --inspect, which also prints
the next command.

For a cluster whose machines were restored from snapshots, --snapshots collects
the newest log and the newest state of each agent, says what is gone, and writes
a backup for "conclave restore".

Examples:
  conclave recover --snapshots node-1/data node-2/data node-3/data --out cluster.backup
  conclave recover --inspect node-1/data node-4/data
  conclave recover --force-new-cluster node-1/data --and node-4/data --confirm 1a2b3c4d.AbCdEfGhIjKl

If the command is interrupted, run it again. docs/operate/runbooks.md explains
each step.`;

interface Given {
  inspect?: boolean;
  forceNewCluster?: boolean;
  snapshots?: boolean;
  out?: string;
  passphraseFile?: string;
  and?: string[];
  confirm?: string;
  forceThisOne?: boolean;
  acceptOlderState?: boolean;
  redeployed?: 'keep' | 'delete';
}

/**
 * Registers `conclave recover`. The code that works on the disks is a separate bundle, which is loaded when needed.
 */
export function registerRecoverCommand(program: Command, session: Session): void {
  program
    .command('recover')
    .argument('<directory...>', 'data directories of stopped nodes')
    .description('create a new cluster after a lost majority, or from snapshots of the machines')
    .option('--inspect', 'show the best survivor; changes no stored data, but LevelDB rewrites its files')
    .option('--force-new-cluster', 'create the new cluster from the log in this one directory')
    .option('--and <directory...>', 'other survivors, which join the new cluster and keep their replicas of agents')
    .option('--confirm <cluster-id>', 'id of the lost cluster, as a confirmation')
    .option('--accept-older-state', 'continue agents that lost most of their holders from the replicas that remain')
    .addOption(
      new Option('--redeployed <what>', 'for agents recreated by lost log entries').choices(['keep', 'delete']),
    )
    .option('--force-this-one', 'use this directory although another one has a longer log')
    .option('--snapshots', 'show what is left in directories that are snapshots of different times')
    .option('--out <file>', 'with --snapshots: write that as a backup')
    .addOption(passphraseOption())
    .addHelpText('after', help)
    .action((directories: string[], given: Given) =>
      session.run(async ({ json }) => {
        checkUsage(directories, given);
        const recoverer = await loadBundle<typeof Recoverer>('recover.mjs');
        if (given.inspect) {
          const inspection = await recoverer.inspect(directories);
          print(session.console, json, inspectionJson(inspection), () => inspectionText(inspection));
          if (inspection.best === undefined) session.exitCode = exitCodes.failed;
          return;
        }
        if (given.snapshots) {
          const salvage = await refusing(recoverer, recoverer.salvage(directories));
          if (given.out !== undefined) await writeSalvage(salvage, given.out, await readPassphrase(given));
          return print(session.console, json, salvageJson(salvage, given.out), () => salvageText(salvage, given.out));
        }
        const recovery = await refusing(recoverer, recover(recoverer, directories[0] ?? '', given));
        print(session.console, json, { ok: true, ...recovery }, () => recoveryText(recovery));
      }),
    );
}

function checkUsage(directories: readonly string[], given: Given): void {
  const { inspect, forceNewCluster, snapshots, out, and, confirm } = given;
  const wrong = (what: string): UsageError =>
    new UsageError(`${what} Nothing was changed. See "conclave help recover".`);
  if ([inspect, forceNewCluster, snapshots].filter(Boolean).length !== 1)
    throw wrong('Give one of "--inspect" and "--force-new-cluster", or "--snapshots".');
  if (out !== undefined && !snapshots) throw wrong('"--out" belongs to "--snapshots".');
  if (!forceNewCluster && (and !== undefined || confirm !== undefined)) {
    throw wrong('"--and" and "--confirm" belong to "--force-new-cluster": the others take directories alone.');
  }
  if (forceNewCluster && directories.length !== 1) {
    throw wrong('"--force-new-cluster" starts from one directory: name the other survivors with "--and".');
  }
}

function recover(
  recoverer: typeof Recoverer,
  directory: string,
  { and = [], confirm, forceThisOne = false, acceptOlderState = false, redeployed }: Given,
): Promise<Recoverer.Recovery> {
  const nonce = randomBytes(4).toString('hex');
  const chosen = { directory, others: and, confirm, forceThisOne, acceptOlderState, redeployed };
  return recoverer.recover({ ...chosen, atMs: Date.now(), nonce });
}

/** Turns the errors that the recovery expects into refusals of the command. */
async function refusing<T>(recoverer: typeof Recoverer, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    const { RecoverRefused, RecoverIncomplete, IdentityDamaged } = recoverer;
    const { StoreBusy, StoreDamaged, StoreFull, StoreOutdated, StoreUnavailable } = recoverer;
    const known = [RecoverRefused, RecoverIncomplete, IdentityDamaged, StoreBusy, StoreDamaged, StoreFull];
    if (![...known, StoreOutdated, StoreUnavailable].some((kind) => error instanceof kind)) throw error;
    throw new CommandRefused((error as Error).message);
  }
}

function inspectionJson({ inspected, best, command, advice }: Recoverer.Inspection) {
  const survivors = inspected.map(({ directory, survivor, problem }) => ({
    directory,
    node: survivor?.node ?? null,
    name: survivor?.name ?? null,
    cluster: survivor?.cluster ?? null,
    term: survivor?.term ?? null,
    last_term: survivor?.lastTerm ?? null,
    last_index: survivor?.lastIndex ?? null,
    voters: survivor?.voters ?? null,
    learners: survivor?.learners ?? null,
    problem: problem ?? null,
  }));
  return { survivors, best: best?.directory ?? null, command: command ?? null, advice };
}

function inspectionText({ inspected, best, command, advice }: Recoverer.Inspection): string {
  const head = ['node', 'id', 'cluster', 'term', 'log ends at', 'voters by its log', 'state', 'directory'];
  const rows = inspected.map(({ directory, survivor }) => {
    if (survivor === undefined) return ['-', '-', '-', '-', '-', '-', 'cannot be used', directory];
    const { name, node, cluster, term, lastTerm, lastIndex, voters, names } = survivor;
    const end = lastIndex === 0 ? '-' : `term ${lastTerm}, index ${lastIndex}`;
    const who = voters.map((voter) => names[voter] ?? shortId(voter)).join(' ');
    const state = survivor === best ? 'best survivor' : 'whole';
    return [name, shortId(node), cluster || '-', String(term), end, who || '-', state, directory];
  });
  const problems = inspected.flatMap(({ problem }) => problem ?? []);
  const next = command === undefined ? [] : ['', `  conclave ${command.map(quoted).join(' ')}`];
  return [tableOf(head, rows), ...problems, advice, ...next].join('\n');
}

function recoveryText(recovery: Recoverer.Recovery): string {
  const { name, from, cluster, followers, lostVoters, resumed, index, epochsRaised, deleted } = recovery;
  const others = followers.length === 0 ? '' : ` and ${followers.map(shortId).join(', ')}`;
  return [
    `Cluster ${from} is recovered as ${cluster}${resumed ? '; a recovery that was begun is complete' : ''}.`,
    epochsRaised
      ? `Epochs continue above ${index}.`
      : `An earlier release began this recovery, so epochs continue above ${index} only. Outside systems must forget higher fencing tokens.`,
    `Next: start ${name}${others}. "conclave events" has the recovery in the audit trail.`,
    ...(deleted.length > 0
      ? [`Deleted: ${deleted.join(', ')}. A member of a group and an inbox start again empty.`]
      : []),
    'Agents that lost most of their holders wait: "conclave agents" lists them, and "conclave recover-agent <agent>" shows their remaining checkpoints.',
    `If a lost node${lostVoters.length === 0 ? '' : ` (${lostVoters.join(', ')})`} returns, empty its data directory before it starts: it joins as a new node.`,
  ].join('\n');
}

const rowsMax = 50;

/** Writes what `conclave recover --snapshots` has found as a backup. An existing file is never replaced. */
async function writeSalvage(salvage: Salvage, path: string, passphrase: string | undefined): Promise<void> {
  const refused = (error: unknown): CommandRefused =>
    new CommandRefused(`${path} cannot be written: ${(error as Error).message}. Nothing was changed.`);
  await using file = await open(path, 'wx', 0o600).catch((error: unknown) => Promise.reject(refused(error)));
  try {
    const plain = writeBackup(salvage.records(readVersion(), passphrase !== undefined));
    await file.writeFile(passphrase === undefined ? plain : encrypted(plain, passphrase));
    await file.sync();
  } catch (error) {
    await rm(path, { force: true });
    throw refused(error);
  }
}

const salvageJson = ({ cluster, log, absent, agents }: Salvage, path: string | undefined) => ({
  ok: true,
  cluster,
  file: path ?? null,
  log: { node: log.node, index: log.index, last_ms: log.lastMs ?? null },
  absent_nodes: absent,
  agents: agents.map(({ name, step }) => ({
    name,
    epoch: step?.epoch ?? null,
    step: step?.sequence ?? null,
    node: step?.node ?? null,
    last_task: step?.lastTask ?? null,
    behind_log: step?.isBehindLog ?? true,
    redeployed: step?.isRedeployed ?? false,
  })),
});

function rowOf({ name, step }: SalvagedAgent): string[] {
  if (step === undefined) return [name, '-', '-', '-', 'LOST: no snapshot has its state'];
  const age = step.isBehindLog ? 'older than the log' : '';
  const note = step.isRedeployed ? 'REDEPLOYED: the state may be of other code than the log has' : age;
  return [name, `${step.epoch}:${step.sequence}`, step.node, step.lastTask ?? '-', note];
}

const worstFirst = ({ step }: SalvagedAgent): number =>
  step === undefined || step.isRedeployed ? 0 : step.isBehindLog ? 1 : 2;

function salvageText({ cluster, log, absent, agents }: Salvage, path: string | undefined): string {
  const rows = agents.toSorted((a, b) => worstFirst(a) - worstFirst(b)).slice(0, rowsMax);
  const table = tableOf(
    ['agent', 'step', 'from', 'last task', 'note'],
    rows.map((agent) => rowOf(agent).map(printable)),
  );
  const at = log.lastMs === undefined ? '' : `, of ${new Date(log.lastMs).toISOString()}`;
  return [
    printable(`The newest log of cluster ${cluster} is that of ${log.node}. It ends with entry ${log.index}${at}.`),
    ...(agents.length > 0 ? [table] : []),
    ...(agents.length > rowsMax ? [`… and ${agents.length - rowsMax} more agents; --json lists all.`] : []),
    'Gone: the deployments, keys and other decisions after that entry, and the tasks of each agent after its last task.',
    'A message between two agents is gone, too, if the step of its sender is newer than that of its receiver.',
    'If that of the sender is older, a message takes effect twice when its task or timer runs again.',
    ...(absent.length > 0
      ? [printable(`No directory of ${absent.join(', ')} was given: it may have later steps.`)]
      : []),
    path === undefined
      ? 'Nothing was written. Add "--out <file>" to save this as a backup.'
      : `Next: start a new cluster with empty data directories, and run "conclave restore ${quoted(path)}".`,
  ].join('\n');
}
