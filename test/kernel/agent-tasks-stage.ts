import { kindOf } from '../../node/agents/model/task.ts';
import { AgentTasks } from '../../node/agents/tasks/agent-tasks.ts';
import { MailTable } from '../../node/agents/tasks/mail-table.ts';
import { deadLettersOf } from '../../node/agents/tasks/mail-view.ts';
import { ResultTable } from '../../node/agents/tasks/result-table.ts';
import type { QueuedTask, StepDraft, TaskHost } from '../../node/agents/tasks/task-queue.ts';
import { type Context, queuedBytes } from '../../node/kernel/interface/context.ts';
import { Outbox } from '../../node/kernel/interface/outbox.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../node/kernel/wire/message.ts';
import { applyBatch } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import { toBytes } from '../../node/lib/text.ts';

export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** What the replicas have of an instance. */
interface Kept {
  sequence: number;
  batch: Uint8Array;
}

/** An agent's tasks; the test plays the instance that runs them. */
export class Stage implements TaskHost {
  readonly #rows = new Overlay();
  readonly results: ResultTable;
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
  fullOutbox: ReturnType<TaskHost['whatFillsOutbox']>;

  constructor(kept?: Kept) {
    if (kept !== undefined) applyBatch(kept.batch, this.#rows);
    this.results = new ResultTable(this.context, this.#rows);
    this.sequence = kept?.sequence ?? 0;
    this.durable = this.sequence;
    this.tasks = new AgentTasks({
      context: this.context,
      agent: 'a',
      instance: this,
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
    if (kept !== undefined) this.tasks.restore(false);
  }

  /** An agent without any task, after a failover. */
  static recovered(): Stage {
    return new Stage(new Stage().kept);
  }

  readonly mayBegin = (): boolean => this.ready;
  readonly durableSequence = (): number => this.durable;
  readonly confirm = (done: () => void, failed: () => void): void => (this.isConfirmed ? done() : failed());
  readonly isWanted = ({ task }: QueuedTask): boolean => task !== 'unwanted';
  readonly whatFillsOutbox = (): Stage['fullOutbox'] => this.fullOutbox;

  recordTask(step: StepDraft): TaskResult {
    const result = { ...step, sequence: ++this.sequence, valueDropped: false };
    this.results.add(result);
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

  /** The first page, as an operator sees it. */
  get deadLetters() {
    return deadLettersOf(this.results, new MailTable(this.#rows, this.context)).setAside;
  }

  /** Lets time pass, and deletes the results whose time is over. */
  age(ms: number): void {
    this.context.nowMs += ms;
    this.context.wallMs += ms;
    this.results.sweep(100_000, defaultSettings.chosenIdsKeptMs);
  }

  /** The state on a replica, for the next host. */
  get kept(): Kept {
    return { sequence: this.sequence, batch: this.#rows.batch() };
  }
}
