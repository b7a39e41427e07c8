import type * as Simulator from '../../../sim/main.ts';
import type { Outcome } from '../../../sim/run/job.ts';
import { colors, plural, tableOf } from './output.ts';

type Violation = NonNullable<Outcome['verdict']['violation']>;

const seconds = (ms: number): string => (ms / 1_000).toFixed(3);

/** Describes the kinds of faults that `--faults` accepts. */
export function faultsText({ faults, ambientKinds, faultNames }: typeof Simulator): string {
  const kinds = { ...faults, ...ambientKinds } as Record<string, { group: string; what: string }>;
  const groups = new Map<string, string[]>();
  for (const [kind, { group, what }] of Object.entries(kinds)) {
    groups.set(group, [...(groups.get(group) ?? []), `    ${kind.padEnd(12)} ${what}`]);
  }
  const lines = [...groups].flatMap(([group, each]) => [`  ${group}`, ...each]);
  return [`Faults (${faultNames.size} names: a group stands for all that is under it):`, ...lines].join('\n');
}

export function nodesText({ nodes, remoteSites }: Outcome['plan']): string {
  return `${plural(nodes, 'node')}${remoteSites ? ` at home, sites of ${remoteSites.nodes.join(' and ')}` : ''}`;
}

/** The part of a summary that counts the histories which were not checked to their end; none if all were. */
export function undecidedParts(count: number): string[] {
  return count === 0 ? [] : [`linearizability of ${plural(count, 'history', 'histories')} undecided`];
}

/** Summarizes a run in one line. */
export function summaryText({ verdict, plan }: Outcome): string {
  const { counts, virtualMs, steps, hash } = verdict;
  const counted = (name: string, one: string): string => plural(counts[name] ?? 0, one);
  const parts = [
    nodesText(plan),
    `${seconds(virtualMs)} s of virtual time`,
    counted('faults', 'fault'),
    `${counted('acknowledged', 'task')} acknowledged`,
    ...(plan.remoteSites ? [counted('intents', 'intent'), counted('moves', 'move')] : []),
    ...(plan.flows ? [`${counts['runs']} runs of flows`, `${counts['tries']} tries of their steps`] : []),
    counted('terms', 'term'),
    ...undecidedParts(counts['undecided'] ?? 0),
    `${steps} steps, hash ${hash}`,
  ];
  return parts.join(' · ');
}

export function guestsText({ verdict, guests = [] }: Outcome): string {
  // A violation ends the run before or during the comparison.
  const compared = verdict.ok ? 'as undisturbed' : 'no verdict';
  const rows = guests.map(({ agent, tasks, refused, slowestMs, placements, notCompared }) => [
    agent,
    String(tasks),
    String(refused),
    `${slowestMs} ms`,
    String(placements),
    notCompared === undefined ? compared : `not compared: ${notCompared}`,
  ]);
  return tableOf(['your agent', 'tasks', 'refused', 'slowest', 'placements', 'answers'], rows);
}

/** Describes a violation: the promise, what was observed instead, and the last events of the nodes concerned. */
export function violationText(seed: string, violation: Violation): string {
  const { checker, what, atMs, cluster, crash, lastEvents, stack } = violation;
  const when = `${seconds(atMs)} s${cluster === undefined ? '' : ` after the start of the ${cluster} cluster`}`;
  const head = crash ? 'The program failed' : 'A promise was broken';
  const lines = [colors.red(colors.bold(`${head} (seed ${seed}, ${when})`)), `  ${checker}`, `  ${what}`];
  if (stack !== undefined) lines.push(stack);
  for (const [who, events] of Object.entries(lastEvents)) {
    lines.push('', colors.bold(who === 'world' ? 'What was done to the cluster' : `Last events of ${who}`));
    for (const event of events) lines.push(`  ${event}`);
  }
  return lines.join('\n');
}

/**
 * Summarizes the coverage marks of one or many runs; with `listed`, it lists those that were never hit, with their
 * meaning.
 */
export function marksText(
  hits: ReadonlyMap<string, number>,
  sentences: Readonly<Record<string, string>>,
  listed: boolean,
): string {
  const names = Object.keys(sentences);
  const missed = names.filter((name) => (hits.get(name) ?? 0) === 0);
  const text = `Coverage marks: ${names.length - missed.length} of ${names.length} hit.`;
  if (!listed) return `${text} Many runs together hit more: --runs.`;
  if (missed.length === 0) return text;
  const rows = missed.map((name) => `  ${name.padEnd(44)} ${sentences[name]}`);
  return [`${text} Never hit:`, ...rows].join('\n');
}

/** Formats a progress bar with the rate and the time left, for a terminal. */
export function barText(done: number, all: number, elapsedMs: number, broken: number): string {
  const width = 24;
  const filled = Math.round((done / all) * width);
  const rate = elapsedMs === 0 ? 0 : (done / elapsedMs) * 1_000;
  const leftS = rate === 0 ? undefined : Math.round((all - done) / rate);
  const left = leftS === undefined ? '' : ` · ${durationText(leftS)} left`;
  const bar = `${'█'.repeat(filled)}${'░'.repeat(width - filled)}`;
  return `${bar} ${done}/${all} seeds · ${rate.toFixed(1)}/s${left} · ${broken} broken`;
}

export function durationText(wholeSeconds: number): string {
  const minutes = Math.floor(wholeSeconds / 60);
  if (minutes < 1) return `${wholeSeconds} s`;
  return minutes < 60 ? `${minutes} min ${wholeSeconds % 60} s` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}
