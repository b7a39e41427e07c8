import type { RunEvent } from '../../../node/features/flows/model/views.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * The event at a position never changes and is never missing. The pieces of a stream have no gap, a new try is announced,
 * and in the end a reader has the text that the function got.
 */
export class Positions implements FlowChecker {
  readonly name = 'anytime-positions';
  readonly #events = new Map<string, string[]>();
  /** By stream: the pieces that its readers show now, and the text that its function got, as JSON. */
  readonly #shown = new Map<string, string[]>();
  readonly #texts = new Map<string, string>();

  saw({ action, value }: FactOf<'saw'>): void {
    if (action.startsWith('stream-')) this.#texts.set(action, value);
  }

  read({ run, after, known, page }: FactOf<'read'>): void {
    const events = this.#events.get(run) ?? [];
    this.#events.set(run, events);
    const last = after + page.events.length;
    if (last < known) throw new Violation(this.name, `${run} had ${known} events, and a later reader finds ${last}`);
    for (const [index, event] of page.events.entries()) {
      const [before, text] = [events[after + index], JSON.stringify(event)];
      if (before !== undefined && before !== text)
        throw new Violation(this.name, `position ${after + index + 1} of ${run} was ${before}, and is ${text}`);
      if (before !== undefined) continue;
      events.push(text);
      this.#show(run, event);
    }
  }

  #show(run: string, event: RunEvent): void {
    if (event.type === 'restarted') this.#shown.delete(event.name);
    if (event.type !== 'piece') return;
    const shown = this.#shown.get(event.name) ?? [];
    const [mark] = (shown[0] ?? event.text).split('>');
    if (event.text !== `${mark}>${shown.length};`)
      throw new Violation(
        this.name,
        `a reader of ${run} gets "${event.text}" of ${event.name} after "${shown.join('')}"`,
      );
    this.#shown.set(event.name, [...shown, event.text]);
  }

  succeeded({ detail: { id, input, position } }: FactOf<'succeeded'>): void {
    // The run may have been retried by a late request since its reader saw an end.
    if (this.#events.get(id)?.length !== position) return;
    for (const [stream] of String(input).matchAll(/stream-\d+/g)) {
      const [shown, text] = [JSON.stringify(this.#shown.get(stream)?.join('') ?? ''), this.#texts.get(stream)];
      if (shown !== text) throw new Violation(this.name, `${stream} gave ${text}, and a reader of ${id} has ${shown}`);
    }
  }
}
