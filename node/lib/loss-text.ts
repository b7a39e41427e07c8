/** What the deletion of agents would destroy besides their states. */
export interface UnfinishedWork {
  /** Runs of flows that have not ended. */
  runs: number;
  /** Open questions of those runs to people. */
  approvals: number;
  /** Tasks that are queued, running or dead-lettered. */
  tasks: number;
  /** Messages that the agents sent and that are not answered yet, and messages that wait in an inbox. */
  messages: number;
  /** Forks, and branches that are not reconciled yet. */
  forks: number;
}

export const noWork: UnfinishedWork = { runs: 0, approvals: 0, tasks: 0, messages: 0, forks: 0 };

/** The reports of several agents. `silent`: the agents whose hosts did not report. */
export interface Losses extends UnfinishedWork {
  silent: string[];
}

/** Adds up reports by agent; undefined stands for a host that did not report. */
export function lossesOf(reports: Iterable<readonly [agent: string, work: UnfinishedWork | undefined]>): Losses {
  const losses: Losses = { ...noWork, silent: [] };
  for (const [agent, work] of reports) {
    if (work === undefined) losses.silent.push(agent);
    else for (const kind of Object.keys(noWork) as (keyof UnfinishedWork)[]) losses[kind] += work[kind];
  }
  return losses;
}

const silentNamedMax = 3;

/** Names the losses for people, such as "2 unfinished runs and 1 fork"; empty if nothing would be lost. */
export function lossesText({ runs, approvals, tasks, messages, forks, silent }: Losses): string {
  const counted = (count: number, noun: string): string[] =>
    count === 0 ? [] : [`${count} ${noun}${count === 1 ? '' : 's'}`];
  const others = silent.length > silentNamedMax ? ` and ${silent.length - silentNamedMax} more` : '';
  const unknown = `the unknown work of ${silent.slice(0, silentNamedMax).join(', ')}${others}, which did not answer`;
  const parts = [
    ...counted(runs, 'unfinished run'),
    ...counted(approvals, 'open approval'),
    ...counted(tasks, 'unfinished task'),
    ...counted(messages, 'undelivered message'),
    ...counted(forks, 'fork'),
    ...(silent.length > 0 ? [unknown] : []),
  ];
  return parts.length > 1 ? `${parts.slice(0, -1).join(', ')} and ${parts.at(-1)}` : (parts[0] ?? '');
}

const refusalPrefix = 'the deletion would lose ';

/** The outcome of a directive is a text. These two carry the losses at a site to its home. */
export const intentRefusalOf = (lost: string): string => `${refusalPrefix}${lost}`;
export const lostIn = (refusal: string): string | undefined =>
  refusal.startsWith(refusalPrefix) ? refusal.slice(refusalPrefix.length) : undefined;
