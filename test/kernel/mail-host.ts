import { emptyMailbox, type Mailbox } from '../../node/agents/model/mailbox.ts';
import { type Address, noOutputs } from '../../node/agents/tasks/agent-outputs.ts';
import { MailWakeups } from '../../node/agents/tasks/delivery.ts';
import { Mail, type MailHost } from '../../node/agents/tasks/mail.ts';
import { MailboxFull } from '../../node/agents/tasks/mailbox-capacity.ts';
import type { QueuedTask } from '../../node/agents/tasks/task-queue.ts';
import type { Context } from '../../node/kernel/interface/context.ts';
import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Outcome, TaskOperation } from '../../node/kernel/interface/operation.ts';
import { toErrorBody } from '../../node/kernel/model/errors.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { parseExactly } from '../../node/lib/json.ts';
import { toBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';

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
  mailbox: Mailbox;
  sequence: number;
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
  /** The agent completes none of its tasks. */
  isBusy = false;

  constructor(mailbox: Mailbox = emptyMailbox, sequence = 0, agent = 'a') {
    this.mailbox = mailbox;
    this.sequence = sequence;
    this.mail = new Mail(this.context, { agent, sender: `${agent}:7` }, this, {
      resolve: (to: Address) =>
        typeof to === 'string'
          ? [to].filter(() => this.mayReach)
          : 'topic' in to && to.topic !== 'nothing'
            ? ['x', 'y']
            : [],
      wakeups: new MailWakeups(),
      receiverOf: (name) => name.replace(/^eu:/, ''),
      ask: (operation, done) => void this.asked.push({ operation, done }),
      mayAcknowledge: () => this.mayAcknowledge,
      isAtSite: () => this.isAtSite,
      isRestored: () => this.isRestored,
    });
  }

  submit({ task, payload, deadlineMs }: QueuedTask): void {
    this.deadlinesMs.push(deadlineMs);
    this.given.push([task, parseExactly(text(payload))]);
  }

  isAsked({ task }: QueuedTask): boolean {
    return this.isBusy && this.given.some(([id]) => id === task);
  }

  sendMail(): void {}

  settle(): void {
    this.settled += 1;
    this.step('');
  }

  /** A task ends in a step, `leftMs` before its deadline; returns why the step was refused. */
  step(task: string, outputs: Partial<typeof noOutputs> = {}, leftMs = 0): string | undefined {
    const after = this.mail.after(this.sequence + 1, task, { ...noOutputs, ...outputs }, leftMs);
    if (typeof after === 'string') return after;
    if (after instanceof MailboxFull) return `later: ${after.full.full}`;
    this.sequence += 1;
    this.mailbox = after;
    return undefined;
  }

  answer(place: number, outcome: Outcome<'task'>): void {
    this.asked[place]?.done(outcome);
    this.mail.pump(this.sequence);
  }
}

export const done = (value: unknown): Outcome<'task'> => ({
  ok: true,
  result: { agent: 'b', task: 't', value: toBytes(JSON.stringify(value)) },
});
export const failed = (error: Error): Outcome<'task'> => ({ ok: false, error: toErrorBody(error) });
