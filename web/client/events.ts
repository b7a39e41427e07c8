import { signal } from '@preact/signals';
import type { ServerEvent } from '../../sdk/client/connection.ts';
import type { ClusterEvent } from './answers.ts';
import { request, send } from './request.ts';

/** Twice what a node remembers. */
const eventsMax = 20_000;

/** The events that the page knows, oldest first: the stored warnings, all since it opened, and the history once asked for. */
export const events = signal<readonly ClusterEvent[]>([]);

/** Whether `events` reaches back as far as the node remembers. */
export const hasHistory = signal(false);

const keyOf = ({ index, at_ms, kind, text }: ClusterEvent): string => `${index} ${at_ms} ${kind} ${text}`;
/** Changes of keys may come by the thousand each second, and say nothing about nodes or agents. */
const isShown = ({ kind }: ClusterEvent): boolean => kind !== 'kvChanged';

let known = new Set<string>();

function publish(all: readonly ClusterEvent[]): void {
  // The oldest go in batches, so that the keys are not collected anew for every event.
  const kept = all.length > eventsMax ? all.slice(-eventsMax * 0.9) : all;
  if (kept !== all) known = new Set(kept.map(keyOf));
  events.value = kept;
}

/** Leaves out what the page has already: the stream and the stored list overlap, and so do two streams. */
const takeNew = (some: readonly ClusterEvent[]): ClusterEvent[] =>
  some.filter((event) => isShown(event) && !known.has(keyOf(event)) && known.add(keyOf(event)));

/** A node first tells its own events without a log index, and later has the copy from the log in their place. */
function withoutReplaced(newer: readonly ClusterEvent[]): ClusterEvent[] {
  const copies = new Set(newer.map(({ at_ms, kind }) => `${at_ms} ${kind}`));
  return events.peek().filter(({ index, at_ms, kind }) => index > 0 || !copies.has(`${at_ms} ${kind}`));
}

export function addEvents(added: readonly ClusterEvent[]): void {
  const fresh = takeNew(added);
  if (fresh.length > 0) publish([...withoutReplaced(fresh.filter(({ index }) => index > 0)), ...fresh]);
}

export function forgetEvents(): void {
  known.clear();
  hasHistory.value = false;
  events.value = [];
}

/** Loads the events of a level that the node has stored, and merges them with the known ones. */
export async function loadEvents(level: ClusterEvent['level'], stop: AbortSignal): Promise<void> {
  const stored = await request<ClusterEvent[]>(`/events?follow=false&level=${level}`, { signal: stop });
  const kept = withoutReplaced(stored);
  known = new Set(kept.map(keyOf));
  publish([...takeNew(stored), ...kept].sort((a, b) => (a.at_ms ?? 0) - (b.at_ms ?? 0) || a.index - b.index));
  if (level === 'info') hasHistory.value = true;
}

interface Listener<T> {
  onOpen?(): void;
  /** Called for everything that arrives, also for the node's comments. */
  onBytes?(): void;
  onEvent(event: T): void;
}

/** The page's own event for a gap before `next`. */
const gapBefore = (next: ClusterEvent): ClusterEvent => ({
  index: 0,
  at_ms: next.at_ms,
  kind: 'eventsMissed',
  level: 'info',
  text: 'the page may have missed events before this time: the node no longer has them',
  details: {},
});

/** The page's own event for a time in which its node did not answer. The node cannot tell when it was killed. */
export const silenceOf = (node: string, sinceMs: number): ClusterEvent => ({
  index: 0,
  at_ms: sinceMs,
  kind: 'nodeSilent',
  level: 'info',
  text: 'the page got no answer from its node for a while',
  details: { node, ms: Date.now() - sinceMs },
});

/**
 * Follows the events after a log index until the connection ends. The stream does not tell of a gap, so the last known
 * event is asked for again: a node that still has it has the later ones as well. That misses a gap after an event about
 * members, which a restarted node keeps beyond its log.
 */
export function followEvents(since: number, stop: AbortSignal, listener: Listener<ClusterEvent>): Promise<void> {
  const lastIndex = events.peek().reduce((last, { index }) => (index <= since ? Math.max(last, index) : last), 0);
  let awaitsOverlap = lastIndex > 0;
  return readStream(`/events?since=${awaitsOverlap ? lastIndex - 1 : since}`, stop, {
    ...listener,
    onEvent({ data }) {
      const event = JSON.parse(data) as ClusterEvent;
      if (!isShown(event)) return;
      if (awaitsOverlap && event.index > since) listener.onEvent(gapBefore(event));
      if (event.index > 0) awaitsOverlap = false;
      listener.onEvent(event);
    },
  });
}

/** Reads server-sent events until the connection ends. `EventSource` could not send the token. */
export const readStream = (path: string, stop: AbortSignal, listener: Listener<ServerEvent>): Promise<void> =>
  send(path, { signal: stop }, async (connection) => {
    listener.onOpen?.();
    for await (const event of connection.events()) {
      listener.onBytes?.();
      if (event.data !== '') listener.onEvent(event);
    }
  });
