import { bytesText, plural, tableOf } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { BackupSummary } from '../host/file/summary.ts';

const namedMax = 10;

function named(names: readonly string[]): string {
  const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : '';
  return printable(names.slice(0, namedMax).join(', ')) + more;
}

/** What a backup does not have; no lines for most backups. */
export function backupWarnings({ missing, contents: { branched } }: BackupSummary): string[] {
  const lacking = missing.map(({ name, reason }) => `${name} (${reason})`);
  return [
    ...(missing.length > 0 ? [`The backup is PARTIAL. It lacks the state of ${named(lacking)}.`] : []),
    ...(branched.length > 0
      ? [`The backup has no forks and branches, only the main history of ${named(branched)}.`]
      : []),
  ];
}

/** What is in a backup, for people. */
export function backupText(summary: BackupSummary): string {
  const { cluster, index, takenMs, release, contents, agents, missing } = summary;
  const unstarted = contents.agents - agents.length - missing.length;
  const types = contents.types.map(({ name, version, agents }) => [printable(name), `${version}`, `${agents}`]);
  const { groups, values = 0, tokens = 0, accounts = 0 } = contents;
  const others = [plural(groups, 'group'), plural(values, 'key'), plural(tokens, 'token'), plural(accounts, 'account')];
  return [
    printable(`Backup of cluster ${cluster} at log index ${index}, written by Conclave ${release}`),
    `Taken      ${new Date(takenMs).toISOString()}`,
    `Encrypted  ${summary.isEncrypted ? 'yes' : "no: the file has the cluster's data in the clear"}`,
    `Cluster    ${others.join(', ')}; ${bytesText(summary.clusterBytes)} with the code of the types`,
    `Agents     ${agents.length} with a state, ${bytesText(summary.agentBytes)}` +
      (unstarted > 0 ? `; ${unstarted} that had never run` : ''),
    ...(types.length > 0 ? [tableOf(['Type', 'Version', 'Agents'], types)] : []),
    ...backupWarnings(summary),
  ].join('\n');
}
