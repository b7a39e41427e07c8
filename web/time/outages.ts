import type { History, Span } from '../../timeline/model/history.ts';
import type { Mark } from './marks.ts';

type Outage = Pick<Span, 'fromMs' | 'toMs'>;
type Bars = Pick<History, 'spans' | 'moves'>;

const lasting = Number.POSITIVE_INFINITY;
/** Each outage adds a bar for every agent, so only the latest ones interrupt these. */
export const agentOutagesMax = 10;

/** The times in which the node of the lane `self` heard no majority. `marks` are in order of time. */
export function outagesOf(marks: readonly Mark[], self: string, isCutOff: boolean): Outage[] {
  const outages: Outage[] = [];
  const own = marks.filter(({ code, node }) => node === self && (code === 'quorumLost' || code === 'quorumFound'));
  for (const { code, atMs } of own) {
    const last = outages.at(-1);
    if (last?.toMs !== lasting && code === 'quorumLost') outages.push({ fromMs: atMs, toMs: lasting });
    else if (last?.toMs === lasting && code === 'quorumFound') last.toMs = atMs;
  }
  // A node that starts without a majority reports no loss. Its knowledge ends with its log.
  if (isCutOff && outages.at(-1)?.toMs !== lasting && own.at(-1)?.source.index !== 0) {
    outages.push({ fromMs: marks.findLast(({ source }) => source.index > 0)?.atMs ?? 0, toMs: lasting });
  }
  return outages;
}

/** Leaves out of the bars what the answering node could not know: who led, and which agents ran on other nodes. */
export class Gaps {
  /** The pieces remain the same objects, since the user may have selected one. */
  readonly #pieces = new WeakMap<Span, Span[]>();

  cutInto({ spans, moves }: Bars, outages: readonly Outage[], self: string): Bars {
    if (outages.length === 0) return { spans, moves };
    const latest = outages.slice(-agentOutagesMax);
    const piecesOf = (span: Span): Span[] => {
      if (span.kind === 'leading') return this.#split(span, outages);
      return span.kind === 'agent' && span.node !== self ? this.#split(span, latest) : [span];
    };
    return {
      spans: spans.flatMap(piecesOf),
      moves: moves.map(({ from, to }) => ({ from: piecesOf(from).at(-1) ?? from, to: piecesOf(to)[0] ?? to })),
    };
  }

  #split(span: Span, outages: readonly Outage[]): Span[] {
    // What began in an outage that is over, the log has told since.
    const within = outages.filter(
      ({ fromMs, toMs }) => fromMs < span.toMs && (fromMs > span.fromMs || toMs === lasting),
    );
    if (within.length === 0) return [span];
    const starts = [span.fromMs, ...within.map(({ toMs }) => toMs).filter((toMs) => toMs < span.toMs)];
    const before = this.#pieces.get(span) ?? [];
    const pieces = starts.map((fromMs, at) => {
      const toMs = Math.max(fromMs, within[at]?.fromMs ?? span.toMs);
      return Object.assign(before[at] ?? { ...span }, { fromMs, toMs }, at > 0 && { beganEarlier: true });
    });
    this.#pieces.set(span, pieces);
    return pieces;
  }
}
