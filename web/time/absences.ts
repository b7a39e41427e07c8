import type { History, Span } from '../../timeline/model/history.ts';
import { durationText } from '../parts/format.ts';

/** A time in which an agent answered no tasks. `text` says why; `node` is the host that it had at the start. */
export type Absence = Pick<Span, 'node' | 'fromMs' | 'toMs' | 'text' | 'beganEarlier'>;
type Bars = Pick<History, 'spans' | 'moves'>;

const lasting = Number.POSITIVE_INFINITY;
/** A planned move or a change of replicas mostly takes less, and would only add bars that are too thin to see. */
const drawnMsMin = 100;

/** The list under a key, which is added if it is missing. Not all browsers have `getOrInsert` yet. */
function listIn<K, V>(lists: { get(key: K): V[] | undefined; set(key: K, list: V[]): unknown }, key: K): V[] {
  const list = lists.get(key) ?? [];
  lists.set(key, list);
  return list;
}

/** Joins absences that overlap. The one that began first gives the reason. */
function merged(absences: readonly Absence[]): Absence[] {
  const result: Absence[] = [];
  for (const absence of absences.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = result.at(-1);
    if (last !== undefined && absence.fromMs <= last.toMs) last.toMs = Math.max(last.toMs, absence.toMs);
    else result.push({ ...absence });
  }
  return result;
}

/** How long an absence lasted, such as "19 s". */
export const lengthText = ({ fromMs, toMs, beganEarlier }: Absence): string =>
  `${beganEarlier ? 'at least ' : ''}${durationText(toMs - fromMs)}`;

/** Collects the times in which agents answered no tasks, and draws these times in place of the agents' bars. */
export class Absences {
  readonly #ofAgents = new Map<string, Absence[]>();
  /** These concern every agent on the node. */
  readonly #ofNodes = new Map<string, Absence[]>();
  /** When autonomous agents went on as branches on the answering node. */
  readonly #branchTimes = new Map<string, number[]>();
  /** The results of the last `cutInto`. Bars remain the same objects, since the user may have selected one. */
  #merged = new Map<string, Absence[]>();
  readonly #awayBars = new Map<string, Span[]>();
  readonly #pieces = new WeakMap<Span, Span[]>();

  /** Does nothing while the agent is away already. */
  begin(agent: string, absence: Omit<Absence, 'toMs'>): void {
    const known = listIn(this.#ofAgents, agent);
    if (known.at(-1)?.toMs !== lasting) known.push({ ...absence, toMs: lasting });
  }

  end(agent: string, atMs: number): void {
    const last = this.#ofAgents.get(agent)?.at(-1);
    if (last?.toMs === lasting) last.toMs = Math.max(last.fromMs, atMs);
  }

  endAll(atMs: number): void {
    for (const agent of this.#ofAgents.keys()) this.end(agent, atMs);
  }

  addOfNode(absence: Absence): void {
    listIn(this.#ofNodes, absence.node).push(absence);
  }

  addBranch(agent: string, atMs: number): void {
    listIn(this.#branchTimes, agent).push(atMs);
  }

  /** The absence of an agent that ended at this time, however short it was. */
  endedAt(agent: string, atMs: number): Absence | undefined {
    return this.#merged.get(agent)?.find(({ toMs }) => toMs === atMs);
  }

  /** `outages`: the times in which the answering node heard no majority, so that its fenced agents waited. */
  cutInto({ spans, moves }: Bars, outages: readonly Absence[]): Bars {
    const all = new Map([...this.#ofAgents].map(([agent, absences]) => [agent, [...absences]]));
    for (const stay of spans) {
      const ofHost = stay.agent === undefined ? [] : this.#during(stay, outages);
      if (ofHost.length > 0) listIn(all, stay.agent ?? '').push(...ofHost);
    }
    this.#merged = new Map([...all].map(([agent, absences]) => [agent, merged(absences)]));
    const drawnOf = (agent = ''): Absence[] =>
      this.#merged.get(agent)?.filter(({ fromMs, toMs }) => toMs - fromMs >= drawnMsMin) ?? [];
    const piecesOf = (span: Span): Span[] => this.#split(span, drawnOf(span.agent));
    const away = [...this.#merged.keys()].flatMap((agent) => this.#barsOf(agent, drawnOf(agent)));
    return {
      spans: [...spans.flatMap(piecesOf), ...away],
      moves: moves.map(({ from, to }) => ({ from: piecesOf(from).at(-1) ?? from, to: piecesOf(to)[0] ?? to })),
    };
  }

  /** The parts of its host's absences that fall into an agent's stay. */
  #during({ agent = '', node, fromMs, toMs }: Span, outages: readonly Absence[]): Absence[] {
    const untilBranch = (outage: Absence): Absence => {
      const branchMs = this.#branchTimes.get(agent)?.find((atMs) => atMs >= outage.fromMs) ?? lasting;
      return { ...outage, toMs: Math.min(outage.toMs, branchMs) };
    };
    return [...(this.#ofNodes.get(node) ?? []), ...outages.filter((outage) => outage.node === node).map(untilBranch)]
      .filter((absence) => absence.fromMs < toMs && absence.toMs > fromMs)
      .map((absence) => ({ ...absence, fromMs: Math.max(absence.fromMs, fromMs), toMs: Math.min(absence.toMs, toMs) }));
  }

  #barsOf(agent: string, absences: readonly Absence[]): Span[] {
    const bars = listIn(this.#awayBars, agent);
    return absences.map((absence, at) => {
      const text = absence.toMs === lasting ? `now: ${absence.text}` : `${lengthText(absence)}: ${absence.text}`;
      const bar: Span = { beganEarlier: false, ...absence, kind: 'away', agent, text };
      bars[at] = Object.assign(bars[at] ?? bar, bar);
      return bars[at];
    });
  }

  #split(stay: Span, absences: readonly Absence[]): Span[] {
    const within = absences.filter(({ fromMs, toMs }) => fromMs < stay.toMs && toMs > stay.fromMs);
    if (within.length === 0) return [stay];
    const pieces = listIn(this.#pieces, stay);
    return [stay.fromMs, ...within.map(({ toMs }) => toMs)].flatMap((fromMs, at) => {
      const toMs = within[at]?.fromMs ?? stay.toMs;
      pieces[at] = Object.assign(pieces[at] ?? { ...stay }, { fromMs, toMs }, at > 0 && { beganEarlier: false });
      return fromMs < toMs ? [pieces[at]] : [];
    });
  }
}
