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

/** Explains why an agent cannot recover automatically, what is left of it, and what an operator can do. */
export function stuckText(agent: string, stuck: ReturnType<typeof agentJson>['stuck']): string {
  if (stuck === null) return '';
  const missing = stuck.missing.map(({ name }) => name).join(', ');
  const lines = [
    `${agent} cannot be recovered automatically since ${new Date(stuck.since_ms).toISOString()}: most of its holders are missing (${missing}).`,
    'If one of them returns, the agent continues without a loss. Checkpoints on the other holders:',
  ];
  for (const { name, epoch, sequence, age_ms: ageMs } of stuck.survivors) {
    lines.push(
      `  ${name}: step ${sequence} of epoch ${epoch} (${epoch}:${sequence}), as reported ${Math.round(ageMs)} ms ago`,
    );
  }
  const [best] = stuck.survivors;
  if (best === undefined) lines.push('  none that is known');
  if (stuck.last !== null) {
    const { epoch, sequence, age_ms: ageMs } = stuck.last;
    const seconds = (ageMs / 1_000).toFixed(1);
    lines.push(
      `The last step that is known to have been acknowledged is ${sequence} of epoch ${epoch}, as known ${seconds} s before its host was missed.`,
    );
  }
  if (best !== undefined) {
    const command = `conclave recover-agent ${agent} --accept-loss ${best.epoch}:${best.sequence}`;
    lines.push(`To continue without the missing holders, and lose what only they have: ${command}`);
  }
  return lines.join('\n');
}
