import type { RunDetail, RunEvent } from '../../../../node/features/flows/model/views.ts';
import { timeText } from '../../../../node/lib/text.ts';
import { Violation } from '../../../engine/checker.ts';
import type { AcknowledgedByMajority } from '../../../invariants/acknowledgements.ts';
import { type FactOf, type FlowChecker, marksIn } from '../facts.ts';
import { type Action, cancelledByUser, type HoldAction, messageOf, periodOf, scheduledFlow } from '../script.ts';
import { actionsIn, type Scripts } from '../scripts.ts';

/**
 * A function, the gateway and a reader learn of a value only when a majority of the replicas has it on disk. So nothing
 * that follows a step begins before the step is durable.
 */
export class DurableFirst implements FlowChecker {
  readonly name = 'anytime-durable-first';
  readonly #disks: Pick<AcknowledgedByMajority, 'isDurable'>;

  constructor(disks: Pick<AcknowledgedByMajority, 'isDurable'>) {
    this.#disks = disks;
  }

  saw({ at, action, value }: FactOf<'saw'>): void {
    this.#judge(at.agent, value, `a function on ${at.node} goes on after ${action}`);
  }

  answerKept({ at, request, answer }: FactOf<'answerKept'>): void {
    this.#judge(at.agent, answer, `the gateway of ${at.node} takes the answer to ${request} for kept`);
  }

  read({ agent, run, page }: FactOf<'read'>): void {
    this.#judge(agent, JSON.stringify(page), `a reader gets a piece of ${run}`);
  }

  #judge(agent: string, text: string, what: string): void {
    for (const mark of marksIn(text)) {
      if (!this.#disks.isDurable(agent, mark))
        throw new Violation(this.name, `${what}, and no majority of the holders of ${agent} has ${mark}`);
    }
  }
}

/**
 * A step whose outcome a function has seen is never begun again, and each replay sees the same outcome. Only a host of an
 * older epoch, which does not know that it was replaced, may still begin an attempt: for that the step has its key.
 */
export class StepOnce implements FlowChecker {
  readonly name = 'anytime-step-once';
  readonly #seen = new Map<string, { epoch: number; value: string }>();
  readonly #keys = new Map<string, string>();
  readonly #steps = new Map<string, string>();

  saw({ at, action, value }: FactOf<'saw'>): void {
    const first = this.#seen.get(action) ?? { epoch: at.epoch, value };
    this.#seen.set(action, first);
    if (first.value !== value)
      throw new Violation(this.name, `${action} gave ${first.value}, and gives ${value} in a replay on ${at.node}`);
  }

  tried({ at, step, key }: FactOf<'tried'>): void {
    const keptIn = this.#seen.get(step)?.epoch ?? Number.POSITIVE_INFINITY;
    if (at.epoch >= keptIn)
      throw new Violation(
        this.name,
        `${step} was kept in epoch ${keptIn}, and ${at.node} does it in epoch ${at.epoch}`,
      );
    // Branches get their keys in the order of durable outcomes, so a key never changes.
    const [before = key, owner = step] = [this.#keys.get(step), this.#steps.get(key)];
    if (before !== key || owner !== step)
      throw new Violation(this.name, `${step} has the key ${key} on ${at.node}, and ${owner} had ${before}`);
    this.#keys.set(step, key);
    this.#steps.set(key, step);
  }
}

const calledIn = (actions: readonly Action[]): Action[] =>
  actionsIn(actions).flatMap((action) => (action.kind === 'call' ? action.script.actions : []));

/** The holds among the actions, and in the runs that they call. */
function holdsIn(actions: readonly Action[]): HoldAction[] {
  if (actions.length === 0) return [];
  return [...actionsIn(actions).filter((action) => action.kind === 'hold'), ...holdsIn(calledIn(actions))];
}

/**
 * When a run has succeeded, or is cancelled without a kill or a reported failure, each reservation that it or a called run
 * has begun is released, under one key, and those of called runs before their caller's.
 */
export class ReleasedOnce implements FlowChecker {
  readonly name = 'anytime-released-once';
  readonly #scripts: Scripts;
  /** By step: the keys of its attempts, and the numbers of the facts at which it first began and first finished. */
  readonly #steps = new Map<string, { keys: Set<string>; began: number; finished?: number }>();
  #count = 0;

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  tried({ step, key }: FactOf<'tried'>): void {
    const attempts = this.#steps.get(step) ?? { keys: new Set<string>(), began: ++this.#count };
    this.#steps.set(step, attempts);
    attempts.keys.add(key);
  }

  finished({ step }: FactOf<'finished'>): void {
    const attempts = this.#steps.get(step);
    if (attempts !== undefined) attempts.finished ??= ++this.#count;
  }

  ended({ detail }: FactOf<'ended'>): void {
    if (detail.status !== 'succeeded' && detail.error?.message !== cancelledByUser) return;
    for (const hold of holdsIn(this.#scripts.scripts.get(detail.id)?.actions ?? [])) this.#judge(hold, detail);
  }

  #judge({ id, reserve, body, release }: HoldAction, { id: run, status }: RunDetail): void {
    if (!this.#steps.has(reserve.id)) return;
    const released = this.#steps.get(release.id);
    if (released?.finished === undefined)
      throw new Violation(this.name, `${run} is ${status}, and ${id} is not released`);
    if (released.keys.size > 1) throw new Violation(this.name, `${id} is released under ${released.keys.size} keys`);
    for (const inner of holdsIn(calledIn(body))) {
      if (this.#steps.has(inner.reserve.id) && (this.#steps.get(inner.release.id)?.finished ?? 0) > released.began)
        throw new Violation(this.name, `${id} is released before ${inner.id} of a run that it has called`);
    }
  }
}

/** A loop that races an event against a sleep gets each event once and in order, in every replay. */
export class EveryEvent implements FlowChecker {
  readonly name = 'anytime-every-event';

  heard({ at, action, index, value }: FactOf<'heard'>): void {
    const expected = messageOf(action, index);
    if (value !== expected)
      throw new Violation(this.name, `${action} gets "${value}" on ${at.node} instead of "${expected}"`);
  }
}

/**
 * A flow that is started or called becomes one run, which keeps its agent and its version of the code. Its answer reaches
 * the caller once.
 */
export class BegunOnce implements FlowChecker {
  readonly name = 'anytime-begun-once';
  readonly #runs = new Map<string, string>();
  /** By run and operation: the position of the event with which it succeeded. */
  readonly #closedAt = new Map<string, number>();

  began({ at, script, run, startedMs }: FactOf<'began'>): void {
    if (script === undefined) return;
    const now = `${run} of ${at.agent}, started at ${startedMs} with version ${at.version}`;
    const first = this.#runs.get(script) ?? now;
    this.#runs.set(script, first);
    if (first !== now) throw new Violation(this.name, `${script} began as ${first}, and on ${at.node} as ${now}`);
  }

  read({ run, after, page }: FactOf<'read'>): void {
    for (const [index, event] of page.events.entries()) {
      if (event.type !== 'closed') continue;
      const [operation, position] = [`${run} ${event.key}`, after + index + 1];
      const first = this.#closedAt.get(operation) ?? position;
      if (first < position)
        throw new Violation(
          this.name,
          `${run} gets an answer to its ${event.kind} at ${first}, and again at ${position}`,
        );
      if (event.error === undefined) this.#closedAt.set(operation, position);
    }
  }
}

/** An approval has one answer: the one that a person was told is accepted is the one that the function gets. */
export class OneAnswer implements FlowChecker {
  readonly name = 'anytime-one-approval';
  readonly #answers = new Map<string, string>();

  answerAccepted({ action, answer }: FactOf<'answerAccepted'>): void {
    this.#judge(action, answer);
  }

  saw({ action, value }: FactOf<'saw'>): void {
    if (action.startsWith('approval-')) this.#judge(action, value);
  }

  #judge(action: string, answer: string): void {
    const first = this.#answers.get(action) ?? answer;
    this.#answers.set(action, first);
    if (first !== answer) throw new Violation(this.name, `${action} has the answers ${first} and ${answer}`);
  }
}

/**
 * The event at a position never changes and is never missing. The pieces of a stream have no gap, a new attempt is announced,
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

/** A time of a schedule starts one run, and not before that time. Of the times that were missed, only the latest does. */
export class FiredOnce implements FlowChecker {
  readonly name = 'anytime-fired-once';
  readonly #starts = new Map<string, string>();
  /** The runs that have not returned, with their times. */
  readonly #unfinished = new Map<string, number>();

  began({ at, script, run, startedMs }: FactOf<'began'>): void {
    if (script !== undefined) return;
    const now = `by ${at.agent} at ${startedMs}`;
    const first = this.#starts.get(run);
    if (first !== undefined && first !== now) throw new Violation(this.name, `${run} was started ${first}, and ${now}`);
    const dueMs = startedMs - (startedMs % (periodOf(at.version) * 1_000));
    if (run !== idOf(dueMs)) throw new Violation(this.name, `${run} was started when ${idOf(dueMs)} was due`);
    this.#starts.set(run, now);
    if (first === undefined) this.#unfinished.set(run, dueMs);
  }

  returned({ run }: FactOf<'returned'>): void {
    this.#unfinished.delete(run);
  }

  /** Says what the schedule still owes up to a time that a healthy cluster has lived through. */
  missing(throughMs: number): string | undefined {
    if (!this.#starts.has(idOf(throughMs))) return `${idOf(throughMs)} was not started`;
    const [run] = this.#unfinished.entries().find(([, dueMs]) => dueMs <= throughMs) ?? [];
    return run && `${run} has not ended`;
  }
}

const idOf = (dueMs: number): string => `${scheduledFlow}:${timeText(dueMs)}`;
