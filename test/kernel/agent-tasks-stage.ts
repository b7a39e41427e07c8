import { kindOf } from '../../node/agents/model/task.ts';
import { AgentTasks } from '../../node/agents/tasks/agent-tasks.ts';
import { ResultAges } from '../../node/agents/tasks/result-table.ts';
import type { QueuedTask, StepDraft } from '../../node/agents/tasks/task-queue.ts';
import { type Context, queuedBytes } from '../../node/kernel/interface/context.ts';
import { Outbox } from '../../node/kernel/interface/outbox.ts';
import { defaultSettings, limits } from '../../node/kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../node/kernel/wire/message.ts';
import { toBytes } from '../../node/lib/text.ts';

export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** An agent's tasks; the test plays the instance that runs them. */
export class Stage {
  readonly tasks: AgentTasks;
  readonly context = {
    self: 'n1',
    nowMs: 0,
    wallMs: 0,
    settings: defaultSettings,
    queuedBytes: queuedBytes(),
    out: new Outbox(),
  } as unknown as Context;
  readonly begun: string[] = [];
  readonly cancelled: string[] = [];
  readonly answers: MessageOf<'taskAnswer'>[] = [];
  readonly said: [string, number, string][] = [];
  readonly steps: TaskResult[] = [];
  durable: number;
  sequence: number;
  ready = true;
  /** Whether the replicas confirm the host before its epoch ends. */
  isConfirmed = true;
  recalls = 0;

  /** `kept`: what the replicas have of a previous instance. */
  constructor(kept?: readonly TaskResult[]) {
    this.sequence = kept?.at(-1)?.sequence ?? 0;
    this.durable = this.sequence;
    this.tasks = new AgentTasks({
      context: this.context,
      agent: 'a',
      ages: new ResultAges(limits.resultsAgeMsMax),
      instance: {
        mayBegin: () => this.ready,
        recordTask: (step) => this.record(step),
        durableSequence: () => this.durable,
        confirm: (done, failed) => (this.isConfirmed ? done() : failed()),
        isWanted: ({ task }) => task !== 'unwanted',
      },
      runner: {
        run: ({ task, payload }) => void this.begun.push(`${task} ${text(payload)}`),
        joins: ({ task }) => !task.startsWith('alone'),
        recall: () => void (this.recalls += 1),
        cancel: ({ task }) => void this.cancelled.push(task),
      },
      clients: {
        answer: (_task, answer) => void this.answers.push(answer),
        progress: ({ origin }, { number, value }) => void this.said.push([origin, number, text(value)]),
      },
    });
    if (kept !== undefined) this.tasks.restore(kept, false);
  }

  record(step: StepDraft): TaskResult {
    const result = this.tasks.results.marked({ ...step, sequence: ++this.sequence, valueDropped: false });
    this.tasks.results.add(result);
    this.steps.push(result);
    return result;
  }

  submit(task: string, given: Partial<QueuedTask> = {}): void {
    const base = { task, payload: toBytes(task), deadlineMs: 1_000, origin: 'n1', priority: 5, key: '' };
    this.tasks.submit({ ...base, kind: kindOf(task), retry: '', progress: false, ...given });
  }

  /** A majority has everything. */
  settle(): void {
    this.durable = this.sequence;
    this.tasks.acknowledge(this.durable);
    this.tasks.pump();
  }

  done(value = '1'): void {
    this.tasks.onRan(this.tasks.view().running?.task ?? '', true, toBytes(value));
    this.tasks.pump();
    this.settle();
  }

  /** The runner of the task is gone, and another one replaces it. */
  fail(reason = 'it crashed'): void {
    this.tasks.onFailed(reason);
    this.tasks.pump();
    this.settle();
  }

  get told(): string[] {
    return this.answers.map(({ task, ok, refusal }) => `${task} ${ok ? 'done' : refusal || 'refused'}`);
  }

  /** The state on a replica, for the next host. */
  get kept(): TaskResult[] {
    return this.tasks.results.all();
  }
}
