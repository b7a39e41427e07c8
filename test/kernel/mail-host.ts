import type { Address, Mailbox } from '../../node/agents/model/mailbox.ts';
import { kindOf } from '../../node/agents/model/task.ts';
import { noOutputs } from '../../node/agents/tasks/agent-outputs.ts';
import { MailWakeups } from '../../node/agents/tasks/delivery.ts';
import { Mail, type MailHost } from '../../node/agents/tasks/mail.ts';
import { MailTable } from '../../node/agents/tasks/mail-table.ts';
import { ResultTable } from '../../node/agents/tasks/result-table.ts';
import type { QueuedTask, StepDraft } from '../../node/agents/tasks/task-queue.ts';
import type { Context } from '../../node/kernel/interface/context.ts';
import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Outcome, TaskOperation } from '../../node/kernel/interface/operation.ts';
import { toErrorBody } from '../../node/kernel/model/errors.ts';
import { defaultSettings, limits } from '../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../node/kernel/wire/message.ts';
import { parseExactly } from '../../node/lib/json.ts';
import { applyBatch } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import type { WritableRows } from '../../node/lib/rows/rows.ts';
import { jsonBytes, noBytes, toBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import { mailboxIn } from '../agents/tasks/mailbox-in.ts';

export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

type Report = EffectOf<'report'>['report'];

/** The messages of an agent on one host; the test plays the agent's steps and the rest of the cluster. */
export class Host implements MailHost {
  readonly told: Report[] = [];
  readonly context = {
    self: 'n1',
    nowMs: 0,
    wallMs: 1_000_000,
    settings: defaultSettings,
    modules,
    out: { report: (report: Report) => void this.told.push(report), endSpan: () => {} },
  } as unknown as Context;
  readonly mail: Mail;
  readonly stored = new Overlay();
  /** The rows that were read and written. */
  accesses = 0;
  readonly #rows: WritableRows = {
    get: (key) => this.#counted(this.stored.get(key)),
    scan: (range) => this.#counted(this.stored.scan(range)).map((row) => this.#counted(row)),
    put: (key, value) => this.#counted(this.stored.put(key, value)),
    delete: (key) => this.#counted(this.stored.delete(key)),
    deleteRange: (range) => this.#counted(this.stored.deleteRange(range)),
  };
  readonly results = new ResultTable(this.context, new Overlay());
  readonly messageBytesMax = limits.payloadBytesMax;
  #table: MailTable | undefined;
  sequence = 0;
  /** The agent's own tasks that have not ended. */
  readonly queued = new Set<string>();
  readonly asked: { operation: TaskOperation; done: (outcome: Outcome<'task'>) => void }[] = [];
  readonly given: [string, unknown][] = [];
  /** The deadline of each task in `given`. */
  readonly deadlinesMs: number[] = [];
  settled = 0;
  mayAcknowledge = true;
  isAtSite = false;
  isRestored = false;
  /** False: the agent belongs to home, and the receivers are not at its site. */
  mayReach = true;

  constructor(agent = 'a') {
    this.mail = new Mail(this.context, { agent, sender: `${agent}:7` }, this, {
      resolve: (to: Address) =>
        typeof to === 'string'
          ? [to].filter(() => this.mayReach)
          : 'topic' in to && to.topic !== 'nothing'
            ? ['x', 'y']
            : [],
      identityOf: () => undefined,
      wakeups: new MailWakeups(),
      receiverOf: (name) => name.replace(/^eu:/, ''),
      ask: (operation, done) => void this.asked.push({ operation, done }),
      mayAcknowledge: () => this.mayAcknowledge,
      isAtSite: () => this.isAtSite,
      isRestored: () => this.isRestored,
    });
  }

  #counted<T>(value: T): T {
    this.accesses += 1;
    return value;
  }

  /** Opened at its first use, so that a test can set the clocks before. */
  get mailTable(): MailTable {
    return (this.#table ??= new MailTable(this.#rows, this.context));
  }

  get mailbox(): Required<Mailbox> {
    return mailboxIn(this.stored);
  }

  /** A host that takes over after the newest step. */
  successor(agent = 'a'): Host {
    const next = new Host(agent);
    applyBatch(this.stored.batch(), next.stored);
    next.sequence = this.sequence;
    return next;
  }

  /** Lets time pass on both clocks, and ticks with all steps durable. */
  pass(ms: number): void {
    this.context.nowMs += ms;
    this.context.wallMs += ms;
    this.mail.tick(this.sequence);
  }

  isWanted(task: string, payload: Uint8Array): boolean {
    return this.mail.isWanted({ task, payload, kind: kindOf(task) });
  }

  submit({ task, payload, deadlineMs }: QueuedTask): void {
    if (this.queued.has(task)) return;
    this.queued.add(task);
    this.deadlinesMs.push(deadlineMs);
    this.given.push([task, parseExactly(text(payload))]);
  }

  isAsked({ task }: QueuedTask): boolean {
    return this.queued.has(task);
  }

  sendMail(): void {}

  settle(): void {
    this.settled += 1;
    this.step('');
  }

  /** A task ends in a step, `leftMs` before its deadline; returns why the step was refused. */
  step(task: string, outputs: Partial<typeof noOutputs> = {}, leftMs = 0): string | undefined {
    const mail = this.mail.prepare(task, jsonBytes({ ...noOutputs, ...outputs }), leftMs);
    if (typeof mail === 'string') return mail;
    this.record({ task, ok: true, value: noBytes }, { mail });
    return undefined;
  }

  record(step: StepDraft, changes?: Parameters<Mail['onStep']>[1]): TaskResult {
    this.mail.onStep(step, changes);
    this.queued.delete(step.task);
    const result = { valueDropped: false, ...step, sequence: ++this.sequence };
    if (step.task !== '') this.results.add(result);
    return result;
  }

  answer(place: number, outcome: Outcome<'task'>): void {
    this.asked[place]?.done(outcome);
    this.mail.pump(this.sequence);
  }
}

export const noMail = { letters: [], timers: [], awaited: [] };

export const done = (value: unknown): Outcome<'task'> => ({
  ok: true,
  result: { agent: 'b', task: 't', value: toBytes(JSON.stringify(value)) },
});
export const failed = (error: Error): Outcome<'task'> => ({ ok: false, error: toErrorBody(error) });
