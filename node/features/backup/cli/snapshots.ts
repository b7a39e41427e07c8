import { open, rm } from 'node:fs/promises';
import { readVersion } from '../../../cli/commands/version.ts';
import { CommandRefused } from '../../../cli/output/command-error.ts';
import { tableOf } from '../../../cli/output/output.ts';
import { printable, quoted } from '../../../cli/output/terminal-text.ts';
import { encrypted } from '../host/file/encryption.ts';
import { writeBackup } from '../host/file/writer.ts';
import type { Salvage, SalvagedAgent } from '../host/recover/main.ts';

const rowsMax = 50;

/** Writes what `conclave recover --snapshots` has found as a backup. An existing file is never replaced. */
export async function writeSalvage(salvage: Salvage, path: string, passphrase: string | undefined): Promise<void> {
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

export const salvageJson = ({ cluster, log, absent, agents }: Salvage, path: string | undefined) => ({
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

export function salvageText({ cluster, log, absent, agents }: Salvage, path: string | undefined): string {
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
