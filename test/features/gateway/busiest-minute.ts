import { noShare, plus, shareOf } from '../../../node/features/gateway/loans.ts';
import type { Share } from '../../../node/features/gateway/schemas.ts';

/** The most requests, and the most tokens, of any 60 s. The calls are in the order of their times. */
export function busiestMinute(calls: readonly (Share & { atMs: number })[]): Share {
  let [sum, most, first] = [noShare, noShare, 0];
  for (const call of calls) {
    sum = plus(sum, call);
    for (let old = calls[first]; old !== undefined && old.atMs < call.atMs - 60_000; old = calls[++first])
      sum = plus(sum, { requests: -old.requests, tokens: -old.tokens });
    most = shareOf((unit) => Math.max(most[unit], sum[unit]));
  }
  return most;
}
