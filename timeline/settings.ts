/// <reference lib="dom" />
import type { Clock } from './model/clock.ts';
import type { EventKind, Landmark, MessageCounts, SpanKind, TimelineEvent } from './model/history.ts';

export type Fact = readonly [name: string, value: string];

/** The words that differ between a simulated run and a live cluster. */
export interface Wording {
  /** Name of the lane for events that belong to no node. */
  world: string;
  /** Label of the button that shows the whole history. */
  whole: string;
  /** The kinds of events that can occur, with their meanings for the legend. */
  kinds: Partial<Record<EventKind, string>>;
  /** The bars and lines that can occur, for the legend. */
  samples: readonly (readonly [sample: SpanKind | 'move' | 'message' | 'lost', name: string, meaning: string])[];
}

/** All that a page tells the timeline besides the history. */
export interface Settings {
  clock: Clock;
  wording: Wording;
  /** The element within which the keys of the timeline work. */
  keyScope: HTMLElement;
  /** Further facts about a selected event, and its data as plain JSON. */
  describe(event: TimelineEvent): { facts: readonly Fact[]; data?: unknown };
  /** The event with its causes and consequences, the first cause first. It is called for each frame. */
  storyOf?(event: TimelineEvent): readonly TimelineEvent[];
  /** Makes the timeline live: the history lasts until the time that this returns. */
  now?(): number;
  /** Adds a button to the details of an agent's events and stays. */
  onAgent?(agent: string): void;
  landmark?: Landmark | undefined;
  messages?: MessageCounts;
}
