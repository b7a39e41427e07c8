import type { History, TimelineEvent } from '../../timeline/model/history.ts';
import type { Fact } from '../../timeline/settings.ts';
import type { ClusterEvent, ClusterNode } from '../client/answers.ts';
import { lengthText } from './absences.ts';
import { type Mark, markOf, type Surroundings } from './marks.ts';
import { NodeNames } from './node-names.ts';
import { agentOutagesMax, Gaps, outagesOf } from './outages.ts';
import { type Hosted, Spans } from './spans.ts';
import { Stories } from './stories.ts';

/** What the page knows of the cluster. */
export interface Known {
  nodes: readonly ClusterNode[];
  /** Oldest first. Events are recognized by identity, so a later list must contain the same objects. */
  events: readonly ClusterEvent[];
  /** Adds the agents that were placed before the oldest event. */
  agents?: readonly Hosted[] | undefined;
  /** Id of the node that answers. Without it, the events that only this node saw belong to no lane. */
  self?: string | undefined;
  /** Whether that node hears no leader with a majority now. */
  isCutOff?: boolean | undefined;
}

/** Events that have left the page's list are kept until there are this many in all. */
const marksMax = 40_000;
/** A longer story is told for one agent only. */
const sharedStoryLengthMax = 40;
const byName = new Intl.Collator('en', { numeric: true }).compare;

/** Sorts the events of the log by index, since the clocks of two leaders may differ. Others keep their positions. */
function inLogOrder(events: readonly ClusterEvent[]): ClusterEvent[] {
  const logged = events.filter(({ index }) => index > 0).sort((a, b) => a.index - b.index);
  let next = 0;
  return events.map((event) => (event.index > 0 ? (logged[next++] ?? event) : event));
}

/**
 * Translates nodes and events into the history of the timeline. While the events only grow, each is read once.
 *
 * The browser derives the spans, so that nodes keep no second history for a page that is mostly closed.
 */
export class LiveHistory {
  /** Outlasts a new beginning, so that the selected event remains the same object. */
  readonly #marksBySource = new WeakMap<ClusterEvent, Mark>();
  readonly #gaps = new Gaps();
  #known: Known = { nodes: [], events: [] };
  #names = new NodeNames([]);
  #spans = new Spans(this.#names);
  #stories = new Stories(this.#names);
  #marks: Mark[] = [];
  #laneNames: readonly string[] = [];
  #narrowed: { mark: Mark; ofLength: number; story: readonly Mark[] } | undefined;

  /** `nowMs` is the time of a history without events. */
  update(known: Known, nowMs: number): History {
    const { nodes, events, agents = [] } = known;
    const areNodesNew = nodes !== this.#known.nodes;
    let added = this.#addedIn(events);
    if (added === undefined || known.self !== this.#known.self || (areNodesNew && !this.#names.admit(nodes))) {
      this.#names = new NodeNames(nodes);
      this.#spans = new Spans(this.#names);
      this.#stories = new Stories(this.#names);
      this.#marks = [];
      added = events;
    }
    this.#known = known;
    if (areNodesNew) this.#laneNames = nodes.map(({ id }) => this.#names.of(id)).sort(byName);
    if (added.length > 0) this.#add(added, nowMs);
    const startMs = this.#marks[0]?.atMs ?? nowMs;
    const endMs = this.#marks.at(-1)?.atMs ?? nowMs;
    const whole = { spans: this.#spans.all(nodes, agents, endMs), moves: this.#spans.moves };
    const self = known.self ? this.#names.of(known.self) : '';
    const outages = outagesOf(this.#marks, self, known.isCutOff === true);
    const fenced = outages
      .slice(-agentOutagesMax)
      .map((outage) => ({ ...outage, node: self, text: 'its host heard no majority' }));
    const bars = this.#gaps.cutInto(this.#spans.absences.cutInto(whole, fenced), outages, self);
    const lanes = this.#laneNames.map((id) => ({ id, joinedMs: this.#spans.joinedMs.get(id) ?? 0 }));
    return { startMs, endMs, nodes: lanes, events: this.#marks, ...bars };
  }

  storyOf(event: TimelineEvent): readonly TimelineEvent[] {
    const mark = event as Mark;
    const whole = this.#stories.of(mark);
    if (whole.length <= sharedStoryLengthMax || mark.agent === undefined) return whole;
    if (this.#narrowed?.mark !== mark || this.#narrowed.ofLength !== whole.length) {
      const story = whole.filter(({ agent }) => agent === undefined || agent === mark.agent);
      this.#narrowed = { mark, ofLength: whole.length, story };
    }
    return this.#narrowed.story;
  }

  /** The facts of an event, and its details with the names of nodes in place of their ids. */
  describe(event: TimelineEvent): { facts: Fact[]; data: unknown } {
    const { kind, level, index, at_ms: atMs, details } = (event as Mark).source;
    const named = (_key: string, value: unknown): unknown =>
      typeof value === 'string' ? (this.#names.known(value) ?? value) : value;
    const facts: Fact[] = [
      ['event', `${kind} (${level})`],
      ['log index', index > 0 ? String(index) : 'none: only the answering node has the event'],
    ];
    const absence = kind === 'agentActive' ? this.#spans.absences.endedAt(event.agent ?? '', event.atMs) : undefined;
    if (absence !== undefined) facts.unshift(['away for', lengthText(absence)]);
    if (atMs === null)
      facts.push(['note', 'an earlier version recorded no time; this is that of a neighbouring event']);
    return { facts, data: JSON.parse(JSON.stringify(details, named)) };
  }

  /** The events after those that were read; undefined if all have to be read anew. */
  #addedIn(events: readonly ClusterEvent[]): readonly ClusterEvent[] | undefined {
    const before = this.#known.events;
    const last = before.at(-1);
    if (last === undefined) return events.length === 0 ? [] : undefined;
    const kept = events.lastIndexOf(last) + 1;
    const dropped = before.length - kept;
    if (kept === 0 || dropped < 0 || (dropped > 0 && this.#marks.length > marksMax)) return undefined;
    return events[0] === before[dropped] ? events.slice(kept) : undefined;
  }

  #add(events: readonly ClusterEvent[], nowMs: number): void {
    const hostOf = (agent: string): string | undefined => this.#spans.hostOf(agent);
    const surroundings: Surroundings = { names: this.#names, self: this.#known.self, hostOf };
    const marks = [...this.#marks];
    let atMs = marks.at(-1)?.atMs ?? events.find((event) => event.at_ms !== null)?.at_ms ?? nowMs;
    for (const event of events) this.#names.learn(event);
    for (const event of inLogOrder(events)) {
      atMs = event.at_ms ?? atMs;
      const fresh = markOf(event, atMs, surroundings);
      const before = this.#marksBySource.get(event);
      const mark = before !== undefined && before.node === fresh.node && before.atMs === atMs ? before : fresh;
      this.#marksBySource.set(event, mark);
      this.#spans.add(mark);
      this.#stories.add(mark);
      marks.push(mark);
    }
    this.#marks = marks.sort((a, b) => a.atMs - b.atMs);
  }
}
