import { kindOf } from '../../../node/agents/model/task.ts';
import type { Sending } from '../../../node/agents/tasks/agent-outputs.ts';
import { dropsReportedMax } from '../../../node/agents/tasks/delivery.ts';
import { Inbox } from '../../../node/features/hub/inbox.ts';
import {
  type Content,
  containerOf,
  hubLimits,
  inboxOf,
  isInbox,
  type Priority,
  type Sent,
  type Waiting,
} from '../../../node/features/hub/protocol.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Program } from '../../engine/program.ts';
import { nodeProgram } from '../../world/node-program.ts';
import { resultWritesIn } from '../../world/oracle/results-on-disk.ts';
import type { World } from '../../world/world.ts';

const encode = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

/** The production code of inboxes. */
export const inboxWith = (messagesMax: number): Program =>
  nodeProgram(({ agent, rows, wallMs }) => new Inbox({ agent, rows, wallMs, messagesMax }));

export type Reply = { ok: true; result: unknown } | { ok: false; error: { code: string; message: string } };

/** The replies to each message that the agent has sent, by the message's id. */
export type Correspondence = Record<string, Reply[]>;

/** Name and type of the agent that sends messages to containers. */
export const correspondentName = 'correspondent';

export const readCorrespondence = (state: Uint8Array): Correspondence => JSON.parse(fromBytes(state)) as Correspondence;

/** Sends the message that a task describes, and keeps the replies. The message's `task` and `reply` are its id. */
export const correspondent: Program = {
  start(_context, first = encode({})) {
    let state = first;
    return {
      state,
      endures: true,
      handle(payload) {
        const replies = readCorrespondence(state);
        const task = JSON.parse(fromBytes(payload)) as Sending | (Reply & { reply: string });
        const send: Sending[] = [];
        if ('ok' in task) replies[task.reply]?.push(task);
        // A client's task may run again once its result is forgotten.
        else if (replies[String(task.task)] === undefined) {
          replies[String(task.task)] = [];
          send.push(task);
        }
        state = encode(replies);
        return { ok: true, value: encode(null), state, outputs: encode({ send, timers: [] }) };
      },
    };
  },
};

export const hubChecker = 'eventually-received';

/** A message for a container, and what became of it. Its payload is its id, and its times are those of the world. */
export interface HubMessage {
  id: string;
  /** The inbox or the agent that sends the message. */
  from: string;
  container: string;
  priority: Priority;
  ttlMs: number;
  /** Whether its id names the container, whose inbox then accepts it. */
  isDirect?: boolean;
  /** Whether the sender wants the answer. */
  asks: boolean;
  postedMs: number;
  acceptedMs?: number;
  receipt?: number;
  /** What the container has answered, with any outcome; `null` only acknowledges. */
  answer?: string | null;
  /** When the inbox confirmed the answer. */
  acknowledgedMs?: number;
  replies: Reply[];
}

/** The id of a further copy of a broadcast. The first copy has the id of the post. */
export const copyIdOf = (post: string, container: string): string => `${post}/${container}`;

/** Errors that tell a sender why its message did not arrive: the container had deregistered, or faults crashed the inbox. */
const undeliverable: readonly string[] = ['agentUnknown', 'taskSetAside', 'taskCancelled'];

const nameOf = ({ id, from, container }: HubMessage): string => `${id} from ${from} to ${container}`;
const payloadOf = (content: Content): unknown => ('payload' in content ? content.payload : undefined);
const repliesOf = ({ answer }: Sent['receivers'][number]): Reply[] =>
  answer === undefined ? [] : [answer.ok ? { ok: true, result: payloadOf(answer.content) } : answer];

/**
 * The messages of the hub, judged by what containers and senders read.
 *
 * Checks `eventually-received`: a message that the hub accepted, and each copy of a broadcast, arrives in its inbox
 * once, also if its post is repeated, unless it expires or its failure is reported; one sender's messages of one
 * priority keep their order; an acknowledged message is not listed again. An agent that asks gets one reply, and a
 * sender gets the container's answer if the inbox confirmed it.
 */
export class HubMessages {
  readonly all = new Map<string, HubMessage>();
  readonly #world: World;
  /** Agents with a dead-lettered message or reply, which nobody retries here. */
  readonly #deadLettering = new Set<string>();
  /** The addresses of the agent's messages that were reported as dropped. */
  readonly #drops: string[] = [];
  /** The least and the most by which a wall clock has been ahead of the world's time, ms. */
  #leadMsMin = Number.POSITIVE_INFINITY;
  #leadMsMax = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
    world.watch({
      // A fault is announced before it sets a clock.
      acted: () => this.#readClocks(),
      durable: (_node, writes) => {
        for (const { agent, result } of resultWritesIn(writes))
          if (result.aside && result.task.startsWith('~') && kindOf(result.task).type !== 'command')
            this.#deadLettering.add(agent);
      },
      queued: (_node, effect) => {
        if (effect.type !== 'report' || effect.report.kind !== 'letterDropped') return;
        if (effect.report.details['agent'] === correspondentName) this.#drops.push(String(effect.report.details['to']));
      },
    });
  }

  /** Whether a message or reply for the agent was dead-lettered. */
  hasDeadLetter(agent: string): boolean {
    return this.#deadLettering.has(agent);
  }

  /** Notes the replies that a sender has for a message. */
  replied(id: string, replies: Reply[]): void {
    const message = this.all.get(id);
    if (message !== undefined) message.replies = replies;
  }

  /** Notes the answers that the home of a post has for its copies. */
  answered(post: string, { receivers }: Pick<Sent, 'receivers'>): void {
    for (const [i, receiver] of receivers.entries())
      this.replied(i === 0 ? post : copyIdOf(post, containerOf(receiver.to) ?? ''), repliesOf(receiver));
  }

  /** Judges a read of an inbox that began at `askedMs`, and returns the messages that wait. */
  listed(inbox: string, waiting: readonly Waiting[], askedMs: number): HubMessage[] {
    return waiting.map(({ receipt, message: { content } }) => {
      const message = this.all.get(String(payloadOf(content)));
      const fail = (what: string): Violation =>
        new Violation(hubChecker, `${inbox} lists ${payloadOf(content)} ${what}`);
      if (message === undefined || inboxOf(message.container) !== inbox) throw fail('though nobody sent it there');
      message.receipt ??= receipt;
      if (message.receipt !== receipt) throw fail(`with two receipts, ${message.receipt} and ${receipt}`);
      if ((message.acknowledgedMs ?? askedMs) < askedMs) throw fail('after its acknowledgement');
      return message;
    });
  }

  /** Describes a wrong reply or a wrong order; undefined if there is none. */
  wrong(): string | undefined {
    this.#readClocks();
    const lasting = [...this.all.values()].filter((message) => !this.#mayHavePassed(message.ttlMs, message));
    for (const message of this.all.values()) {
      const { replies, answer } = message;
      const codes = lasting.includes(message) ? undeliverable : [...undeliverable, 'deadlineExceeded'];
      const isRight = (reply: Reply): boolean =>
        reply.ok ? reply.result === answer : codes.includes(reply.error.code);
      if (replies.length > 1 || !replies.every(isRight)) return `${nameOf(message)} got ${JSON.stringify(replies)}`;
    }
    // Only these keep their order: a copy of an expired message may arrive after later messages.
    const overtaken = lasting.find((first) => lasting.some((later) => hasOvertaken(later, first)));
    return overtaken && `${nameOf(overtaken)} arrived after a later message`;
  }

  /** Describes a message or a reply that has yet to arrive. `isLost`: whether faults have destroyed an agent's state. */
  missing(isLost: (agent: string) => boolean): string | undefined {
    this.#readClocks();
    for (const message of this.all.values()) {
      const { from, container, acceptedMs } = message;
      const isExcused = [from, inboxOf(container)].some((agent) => isLost(agent) || this.#deadLettering.has(agent));
      const what = acceptedMs === undefined || isExcused ? undefined : this.#whatIsMissing(message);
      if (what !== undefined) return `${nameOf(message)} ${what}`;
    }
    return undefined;
  }

  #whatIsMissing(message: HubMessage): string | undefined {
    const { from, container, ttlMs, asks, receipt, acknowledgedMs, replies } = message;
    const isDropped = this.#drops.length >= dropsReportedMax || this.#drops.some((to) => to.endsWith(container));
    const hasFailed = asks ? replies.some(({ ok }) => !ok) : isDropped;
    if (receipt === undefined && !hasFailed && !this.#mayHavePassed(ttlMs, message)) return 'has not arrived';
    if (!asks || (isInbox(from) && this.#mayHavePassed(hubLimits.answersKeptMs, message))) return undefined;
    if (acknowledgedMs !== undefined && replies[0]?.ok !== true) return 'was answered, and its sender lacks the answer';
    // A sending inbox knows the time of the expiry itself, and gets no reply then.
    return replies.length === 0 && !isInbox(from) ? 'has no reply' : undefined;
  }

  /** Whether any two clocks may have measured so much time since the post. No clock goes twice as fast as the world. */
  #mayHavePassed(spanMs: number, { postedMs }: HubMessage): boolean {
    return 2 * (this.#world.nowMs - postedMs) + this.#leadMsMax - this.#leadMsMin >= spanMs;
  }

  #readClocks(): void {
    const { nodes, nowMs } = this.#world;
    const leadsMs = nodes.map((node) => this.#world.host(node).clock.wallMs(nowMs) - nowMs);
    this.#leadMsMin = Math.min(this.#leadMsMin, ...leadsMs);
    this.#leadMsMax = Math.max(this.#leadMsMax, ...leadsMs);
  }
}

/** Whether `later` was posted after `first` was accepted, from the same sender, on its way and with its priority, and arrived before it. */
const hasOvertaken = (later: HubMessage, first: HubMessage): boolean =>
  (['from', 'container', 'priority', 'isDirect'] as const).every((field) => later[field] === first[field]) &&
  later.postedMs > (first.acceptedMs ?? later.postedMs) &&
  (later.receipt ?? Number.POSITIVE_INFINITY) < (first.receipt ?? 0);
