import type { EventKind, Span, TimelineEvent } from './history.ts';
import type { Lane } from './lanes.ts';

/** Number of lanes up to which a search hides none: they fit the screen, and show what else happened meanwhile. */
const lanesKeptMax = 12;

/** Selects the events to show: those of the checked kinds that contain all words of the search text. */
export class Filter {
  /** The text that is searched, in lower case, so that the search ignores case. */
  readonly #haystacks = new WeakMap<TimelineEvent, string>();
  readonly #hiddenKinds = new Set<EventKind>();
  readonly #worldName: string;
  #words: string[] = [];

  /** `worldName` finds the events that belong to no node. */
  constructor(worldName: string) {
    this.#worldName = worldName;
  }

  set text(text: string) {
    this.#words = text.toLowerCase().split(/\s+/).filter(Boolean);
  }

  show(kind: EventKind, isShown: boolean): void {
    if (isShown) this.#hiddenKinds.delete(kind);
    else this.#hiddenKinds.add(kind);
  }

  passing(events: readonly TimelineEvent[]): readonly TimelineEvent[] {
    if (this.#hiddenKinds.size + this.#words.length === 0) return events;
    return events.filter((event) => !this.#hiddenKinds.has(event.kind) && this.#isIn(this.#haystackOf(event)));
  }

  /** Whether the search text names the agent or the node of a span. */
  finds({ node, agent }: Pick<Span, 'node' | 'agent'>): boolean {
    return this.#words.length > 0 && this.#isIn(`${node}\n${agent ?? ''}`.toLowerCase());
  }

  /** Of many lanes, those in which the search text finds an event, an agent or the node. */
  lanes(lanes: readonly Lane[], passing: readonly TimelineEvent[]): readonly Lane[] {
    if (this.#words.length === 0 || lanes.length <= lanesKeptMax) return lanes;
    const withEvents = new Set(passing.map(({ node }) => node));
    return lanes.filter(
      ({ node, agents }) =>
        node === undefined ||
        withEvents.has(node) ||
        this.finds({ node }) ||
        agents.some(({ span }) => this.finds(span)),
    );
  }

  #isIn(haystack: string): boolean {
    return this.#words.every((word) => haystack.includes(word));
  }

  #haystackOf(event: TimelineEvent): string {
    let haystack = this.#haystacks.get(event);
    if (haystack === undefined) {
      const { kind, node = this.#worldName, agent = '', code = '', text } = event;
      haystack = `${text}\n${node}\n${agent}\n${kind}\n${code}`.toLowerCase();
      this.#haystacks.set(event, haystack);
    }
    return haystack;
  }
}
