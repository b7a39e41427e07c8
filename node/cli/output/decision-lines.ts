import type { agentJson } from '../../http/json/views.ts';

export type DecisionJson = NonNullable<ReturnType<typeof agentJson>['decision']>;

/** Describes how a decision rated each node, one per line: at most `toldMax` suitable nodes, and as many others. */
export function decisionLines({ containers, ...nodes }: DecisionJson, toldMax = Number.POSITIVE_INFINITY): string[] {
  const hosts = ratingLines(nodes, toldMax);
  if (containers === undefined) return hosts;
  return [...ratingLines(containers, toldMax), ...(hosts.length === 0 ? [] : ['and as its host:', ...hosts])];
}

function ratingLines({ ranked, rejected, omitted, rejections_text: counts }: DecisionJson, toldMax: number): string[] {
  const lines: string[] = [];
  for (const { name, score, why } of ranked.slice(0, toldMax)) {
    lines.push(`  ${name}: ${why}${why === '' ? '' : ' '}(score ${score.toFixed(2)})`);
  }
  for (const { name, reason, hint } of rejected.slice(0, toldMax)) {
    lines.push(`  not ${name}: ${reason}${hint === null ? '' : `, but ${hint}`}`);
  }
  const able = omitted.ranked + Math.max(0, ranked.length - toldMax);
  const unable = omitted.rejected + Math.max(0, rejected.length - toldMax);
  const why = counts === '' ? '' : `: ${counts}`;
  if (able + unable > 0) lines.push(`  and ${able} more that could take it, ${unable} more that could not${why}`);
  return lines;
}
