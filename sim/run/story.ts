import type { RecordedEvent } from './recording.ts';

/** Decisions that appear in the summary of a run. The report page shows the others. */
const summaryEvents: ReadonlySet<string> = new Set([
  'clusterFounded',
  'leaderElected',
  'memberJoined',
  'memberDead',
  'memberLeft',
  'memberRemoved',
  'membersForgotten',
  'votersChanged',
  'agentPlaced',
  'agentPending',
  'agentDeleted',
  'drainBegun',
  'drainUndone',
  'drainOverdue',
  'drainDone',
  'joinRefused',
  'siteConnected',
  'siteAutonomous',
  'intentApplied',
  'intentRefused',
  'siteMoveBegun',
  'siteMoveEnded',
]);

const linesMax = 400;

const signs: Record<RecordedEvent['kind'], string> = {
  phase: '══',
  fault: '✗',
  mend: '+',
  report: '·',
  request: '»',
  acknowledged: '✓',
  violation: '‼',
};

/**
 * Summarizes a run in lines of text: its phases, its faults, and the decisions of the cluster. Of a long run, only
 * the beginning and the end are shown.
 */
export function story(events: readonly RecordedEvent[]): string[] {
  const lines = events.filter(isInSummary).map(lineOf);
  if (lines.length <= linesMax) return lines;
  const half = linesMax / 2;
  return [...lines.slice(0, half), `   … ${lines.length - linesMax} more …`, ...lines.slice(-half)];
}

function isInSummary({ kind, details }: RecordedEvent): boolean {
  if (kind === 'acknowledged' || kind === 'request') return false;
  return kind !== 'report' || summaryEvents.has(String(details?.['kind']));
}

function lineOf({ kind, atMs, node, text }: RecordedEvent): string {
  const seconds = (atMs / 1_000).toFixed(3).padStart(9);
  const where = kind === 'report' || node === undefined ? '' : `${node}: `;
  return kind === 'phase'
    ? `${seconds} ${signs[kind]} ${text} ${signs[kind]}`
    : `${seconds}  ${signs[kind]} ${where}${text}`;
}
