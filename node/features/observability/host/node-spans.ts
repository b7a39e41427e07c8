import type { Span, SpanContext, Tracer } from '@opentelemetry/api';
import { kindOf } from '../../../agents/model/task.ts';
import type { Effect, EffectOf } from '../../../kernel/interface/effect.ts';
import type { Event, EventOf } from '../../../kernel/interface/event.ts';
import { interrupted, type SpanNumber, type SpanParent } from '../../../kernel/interface/span.ts';
import type { MessageOf, NodeId } from '../../../kernel/wire/message.ts';
import { attributeNames, describeProcess, describeWork, eventNames } from './conventions.ts';
import { endSpan, readContext, startSpan, writeContext } from './spans.ts';

/** More than a node has work for. The core does not end the span of a forwarded task that a retry replaced. */
const openSpansMax = 50_000;

/** A task that the agent's code was given. */
interface Run {
  span: Span;
  epoch: number;
}

/** A step on its way to the replicas, and those that have stored it. */
interface Step {
  span: Span;
  sequence: number;
  replicas: NodeId[];
}

/**
 * Makes spans from the events and effects of a node's core. The core says when its own work starts and ends; the spans
 * of the agents' code follow from what the runners are told and report.
 *
 * The core has no clock and no randomness, and one turn works for many tasks, so OpenTelemetry's ambient context would
 * name the wrong parent. Contexts therefore travel beside requests and in mailboxes. They are no part of an operation,
 * and reach neither the log nor the hash of a task's content.
 */
export class NodeSpans {
  readonly #tracer: Tracer;
  /** The spans that the core started, oldest first. `agent` is set for those of steps. */
  readonly #open = new Map<SpanNumber, { span: Span; agent: string | undefined }>();
  /** By agent and task id, in the order in which the code runs them. The core limits their number. */
  readonly #runs = new Map<string, Map<string, Run>>();
  /** By agent: a part of `#open`. */
  readonly #steps = new Map<string, Map<SpanNumber, Step>>();

  constructor(tracer: Tracer) {
    this.#tracer = tracer;
  }

  /** Returns the event for the core: the end of a task gets the context for the task's messages. */
  onEvent(event: Event): Event {
    if (event.type === 'taskRan') return this.#onRan(event);
    if (event.type === 'agentFailed') this.#endRuns(event, 'agentFailed');
    else if (event.type === 'tasksReturned') for (const task of event.tasks) this.#endRun(event, task, interrupted);
    else if (event.type === 'message' && event.message.type === 'replicated')
      this.#onStored(event.from, event.message.body);
    return event;
  }

  /** Returns the effect to carry out: a task gets the context for the agent's code. */
  onEffect(effect: Effect): Effect {
    if (effect.type === 'runTask') return this.#onRun(effect);
    if (effect.type === 'startSpan') this.#start(effect);
    else if (effect.type === 'endSpan') this.#end(effect.span, effect.error);
    else if (effect.type === 'stopAgent') this.#endRuns(effect, interrupted);
    return effect;
  }

  /** Ends all spans, because the node ends. Their children on other nodes would have no parent otherwise. */
  interruptAll(): void {
    for (const agent of this.#runs.keys()) this.#endRuns({ agent, epoch: Number.POSITIVE_INFINITY }, interrupted);
    for (const number of this.#open.keys()) this.#end(number, interrupted);
  }

  // ---- work of the core ----

  #contextOf(parent: SpanParent | undefined): SpanContext | undefined {
    if (typeof parent === 'number') return this.#open.get(parent)?.span.spanContext();
    return parent && readContext({ ...parent });
  }

  #start({ span: number, parent, work }: EffectOf<'startSpan'>): void {
    const cause = this.#contextOf(parent);
    // A timer begins a trace of its own: one that repeats would never let the trace that set it end.
    const isTimer = work.kind === 'task' && kindOf(work.task).type === 'timer';
    const span = startSpan(this.#tracer, describeWork(work), isTimer ? { link: cause } : { parent: cause });
    const isStep = work.kind === 'replicate' && span.isRecording();
    this.#open.set(number, { span, agent: isStep ? work.agent : undefined });
    if (isStep) innerOf(this.#steps, work.agent).set(number, { span, sequence: work.sequence, replicas: [] });
    if (this.#open.size <= openSpansMax) return;
    const [oldest = number] = this.#open.keys();
    this.#take(oldest);
  }

  #end(number: SpanNumber, error: string | undefined): void {
    const span = this.#take(number);
    if (span !== undefined) endSpan(span, error);
  }

  #take(number: SpanNumber): Span | undefined {
    const { span, agent } = this.#open.get(number) ?? {};
    this.#open.delete(number);
    if (agent !== undefined) deleteInner(this.#steps, agent, number);
    return span;
  }

  /** A replica confirms all steps up to one at once. */
  #onStored(replica: NodeId, { agent, sequence }: MessageOf<'replicated'>): void {
    if (sequence === undefined) return;
    for (const step of this.#steps.get(agent)?.values() ?? []) {
      if (step.sequence > sequence || step.replicas.includes(replica)) continue;
      step.replicas.push(replica);
      step.span.addEvent(eventNames.stored, { [attributeNames.holder]: replica });
    }
  }

  // ---- the agents' code ----

  /** A task without a context, such as one from a node that records no traces, begins a trace here. */
  #onRun(effect: EffectOf<'runTask'>): Effect {
    const { agent, epoch, task, trace, span: taskSpan } = effect;
    this.#endRun(effect, task, interrupted);
    // The conventions for messaging ask for a link to the span that created the message.
    const relatives = { parent: this.#contextOf(taskSpan), link: this.#contextOf(trace) };
    const span = startSpan(this.#tracer, describeProcess(agent, task, epoch), relatives);
    innerOf(this.#runs, agent).set(task, { span, epoch });
    return { ...effect, trace: writeContext(span.spanContext()) };
  }

  #onRan(event: EventOf<'taskRan'>): Event {
    const span = this.#endRun(event, event.task, event.ok ? undefined : 'taskFailed');
    if (span === undefined) return event;
    const [next] = this.#runs.get(event.agent)?.values() ?? [];
    next?.span.addEvent(eventNames.begun);
    return { ...event, trace: writeContext(span.spanContext()) };
  }

  /** A report from an earlier epoch is about an earlier instance, and ends nothing. */
  #endRun(
    { agent, epoch }: { agent: string; epoch: number },
    task: string,
    error: string | undefined,
  ): Span | undefined {
    const run = this.#runs.get(agent)?.get(task);
    if (run === undefined || run.epoch > epoch) return undefined;
    deleteInner(this.#runs, agent, task);
    endSpan(run.span, error);
    return run.span;
  }

  /** Only the first task was running; those behind it had not begun. */
  #endRuns(instance: { agent: string; epoch: number }, error: string): void {
    const tasks = [...(this.#runs.get(instance.agent)?.keys() ?? [])];
    for (const [place, task] of tasks.entries()) this.#endRun(instance, task, place === 0 ? error : interrupted);
  }
}

function innerOf<K, V>(byAgent: Map<string, Map<K, V>>, agent: string): Map<K, V> {
  let inner = byAgent.get(agent);
  if (inner === undefined) byAgent.set(agent, (inner = new Map()));
  return inner;
}

function deleteInner<K, V>(byAgent: Map<string, Map<K, V>>, agent: string, key: K): void {
  const inner = byAgent.get(agent);
  inner?.delete(key);
  if (inner?.size === 0) byAgent.delete(agent);
}
