import type { NodeAgent, NodeAgentStep } from '../../agents/hosting/node-agent.ts';
import type { CodeRows } from '../../agents/model/code-rows.ts';
import type { StateChange } from '../../agents/model/state-change.ts';
import type { Envelope } from '../../agents/model/system-types.ts';
import { kindOf } from '../../agents/model/task.ts';
import type { TimerSetting } from '../../agents/tasks/agent-outputs.ts';
import { type RelayedSending, returnOf } from '../../agents/tasks/outgoing.ts';
import { isObject, whyNotJson } from '../../lib/json.ts';
import { fromBytes, joined, noBytes, toBytes } from '../../lib/text.ts';
import { convertInbox } from '../../migrations/inbox.ts';
import { HeldQueries } from './held-queries.ts';
import { type Entry, InboxRows } from './inbox-rows.ts';
import {
  type Answer,
  type CommandResults,
  type Content,
  containerOf,
  hubLimits,
  type InboxCommand,
  type InboxQuery,
  isInbox,
  type Message,
  madeMsOf,
  priorityOf,
  type QueryResults,
  type Sent,
  type SentName,
  taskPriorities,
} from './protocol.ts';

export interface InboxInit {
  agent: string;
  rows: CodeRows | undefined;
  /** Ms since 1970. */
  wallMs(): number;
  /** The most messages that one task may send, if the simulator has lowered that limit. */
  messagesMax?: number;
}

/** The outcome of one copy of a message, as `Sending.reply` describes it. */
type Reply = { reply: { id: string; to: string } } & ({ ok: true; result: unknown } | Extract<Answer, { ok: false }>);

const keyLengthMax = 128;
/** Each expiry may return a message, and one task sends only so many messages. The timer fires again for the rest. */
const expiredAtOnceMax = 128;
const returnedLengthMax = 4 * 1024 * 1024;
/** Old answers are deleted once the oldest is overdue by this time, so that a sweep takes many. */
const overdueMs = 60_000;
/** The timer repeats, in case its task is dead-lettered. */
const sweepRetryMs = 5_000;

const arrivals = '';
const subjectOf = ({ id, sender }: SentName): string => `${id} ${sender}`;

/**
 * The agent that keeps one container's messages: those that wait for it, and those whose home it is, with their answers.
 * It tells its tasks apart by their ids, which no sender can forge, and never by their content.
 */
export class Inbox implements NodeAgent {
  readonly #agent: string;
  readonly #draft: CodeRows;
  readonly #rows: InboxRows;
  readonly #wallMs: () => number;
  readonly #expiredAtOnceMax: number;
  readonly #held = new HeldQueries();
  /** The state of an earlier release, until the step that replaces it by rows. */
  #earlier: Uint8Array[] = [];
  /** The messages of the running task, and the earliest time for which it needs a sweep. */
  #send: RelayedSending[] = [];
  #dueMs = Number.POSITIVE_INFINITY;

  /** Throws for an agent whose source only imitates that of inboxes. */
  constructor({ agent, rows, wallMs, messagesMax = expiredAtOnceMax }: InboxInit) {
    if (!isInbox(agent) || rows === undefined) throw new TypeError('only the nodes themselves create inboxes');
    this.#agent = agent;
    this.#draft = rows;
    this.#rows = new InboxRows(rows);
    this.#wallMs = wallMs;
    this.#expiredAtOnceMax = Math.min(expiredAtOnceMax, messagesMax);
  }

  restore(bytes: Uint8Array): void {
    if (bytes.byteLength > 0) this.#earlier.push(bytes);
  }

  /** Queries may see the converted rows before they are a step: they show nothing that the stored state lacks. */
  start(): void {
    if (this.#earlier.length > 0) convertInbox(this.#agent, joined(this.#earlier), this.#rows);
  }

  stop(): void {}

  // ---- tasks ----

  run(task: string, payload: Uint8Array): NodeAgentStep {
    const { type } = kindOf(task);
    const given: unknown = JSON.parse(fromBytes(payload));
    const isEnvelope = type !== 'command' && type !== 'timer' && type !== 'reply' && type !== 'lateAnswer';
    const refusal = isEnvelope ? whyRefused(given, payload.byteLength) : undefined;
    if (refusal !== undefined) return { result: null, refusal };
    this.#send = [];
    this.#dueMs = Number.POSITIVE_INFINITY;
    let result: unknown = 'done';
    if (isEnvelope) this.#onEnvelope(given as Envelope, task);
    else if (type === 'command') result = this.#obey(given as InboxCommand);
    else if (type === 'timer') this.#sweep();
    else this.#onReply(given as Reply);
    const timers = this.#timersAfter(type === 'timer');
    this.#rows.storeHead();
    return { result, change: this.#dropEarlierState(), rows: this.#draft.take(), send: this.#send, timers };
  }

  stepped(): void {
    this.#held.answer(this.#wallMs());
  }

  #dropEarlierState(): StateChange | undefined {
    const length = this.#earlier.splice(0).reduce((sum, { byteLength }) => sum + byteLength, 0);
    return length === 0 ? undefined : { previousLength: length, offset: 0, removed: length, inserted: noBytes };
  }

  #obey(command: InboxCommand): CommandResults[keyof CommandResults] {
    if (command.kind === 'send') return this.#accept(command);
    if (command.kind === 'answer') return this.#answer(command.receipt, command.content);
    this.#rows.head.key = command.key;
    return 'done';
  }

  /**
   * The id of the task keeps a chosen id from coming here twice. One that a node has made, or an earlier release has
   * accepted, may come again under another task.
   */
  #accept(command: Extract<InboxCommand, { kind: 'send' }>): CommandResults['send'] {
    const { sender, attempt, message, by, digest, contentHash, copies } = command;
    const { id, priority, expiresMs } = message;
    const { head } = this.#rows;
    const known = this.#rows.sent({ id, sender });
    if (known !== undefined) return { by: known.by, digest: known.digest, contentHash: known.contentHash };
    if (madeMsOf(id) <= (head.forgottenThroughMs ?? -1)) return 'tooOld';
    this.#rows.putSent({ id, sender }, { by, digest, contentHash, expiresMs, receivers: copies.map(({ to }) => to) });
    this.#sweepBy(madeMsOf(id) + hubLimits.answersKeptMs + overdueMs);
    head.counts.sent += 1;
    const ttlMs = Math.min(hubLimits.ttlMsMax, Math.floor(expiresMs - this.#wallMs()));
    // Each priority has a key of its own: messages with one key keep their order, whatever their priorities.
    const key = `${priority}:${containerOf(this.#agent) ?? ''}`.slice(0, keyLengthMax);
    for (const { to, content } of copies) {
      const copy = { ...message, content };
      if (ttlMs <= 0) head.counts.expired += 1;
      else if (to === this.#agent) this.#receive({ message: copy, sender });
      else
        this.#send.push({
          to,
          task: taskFor(to, copy),
          priority: taskPriorities[priority],
          key,
          ttlMs,
          reply: { id, to },
        });
    }
    return { by, digest, contentHash, attempt };
  }

  #onEnvelope({ from, task, priority, expiresMs, topic, reply, created }: Envelope, id: string): void {
    const agent = 'agent' in from ? from.agent : '';
    const asker = reply === undefined ? undefined : { agent, reply, created };
    if (!isInbox(agent)) {
      // Agents and clients have no inbox that counts what they send.
      this.#rows.head.counts.sent += 1;
      const message = { id, from, topic, priority: priorityOf(priority), expiresMs, content: { payload: task } };
      this.#receive({ message, asker, created });
    } else if (asker !== undefined) this.#receive({ message: task as Message, asker });
    else {
      // The answer of a container, which its own inbox has counted.
      const answer = task as Reply;
      if (answer.ok) this.#noteReply(answer, { ok: true, content: answer.result as Content });
    }
  }

  #receive(entry: Omit<Entry, 'receipt'>): void {
    const { head } = this.#rows;
    head.receipt += 1;
    head.counts.routed += 1;
    this.#rows.add({ receipt: head.receipt, ...entry });
    this.#sweepBy(entry.message.expiresMs);
    this.#held.onChanged(arrivals);
  }

  #unexpired(receipt: number): Entry | undefined {
    const entry = this.#rows.entry(receipt);
    return entry !== undefined && entry.message.expiresMs > this.#wallMs() ? entry : undefined;
  }

  /** Takes a message out of the inbox, and passes the container's answer on if the sender waits for one. */
  #answer(receipt: number, content: Content): CommandResults['answer'] {
    const entry = this.#unexpired(receipt);
    if (entry === undefined) return 'unknown';
    const { message, asker, sender } = entry;
    this.#rows.remove(entry);
    this.#rows.head.counts.received += 1;
    if (sender !== undefined) this.#note({ id: message.id, sender }, this.#agent, { ok: true, content });
    if (asker !== undefined) {
      const result = isInbox(asker.agent) || 'jwe' in content ? content : content.payload;
      this.#send.push({ to: asker.agent, created: asker.created, task: { reply: asker.reply, ok: true, result } });
    }
    return 'done';
  }

  /** Takes the outcome of the task that carried a copy: the answer of an agent, or why the copy did not arrive. */
  #onReply(reply: Reply): void {
    const { counts } = this.#rows.head;
    if (!reply.ok) {
      counts[reply.error.code === 'deadlineExceeded' ? 'expired' : 'failed'] += 1;
      return this.#noteReply(reply, { ok: false, error: reply.error });
    }
    counts.routed += 1;
    counts.received += 1;
    this.#noteReply(reply, { ok: true, content: { payload: reply.result } });
  }

  /** Only the messages of this inbox's own container leave it. */
  #noteReply({ reply: { id, to } }: Reply, answer: Answer): void {
    const name = { id, sender: this.#agent };
    // The container may have answered a copy whose arrival was not confirmed in time.
    if (this.#rows.sent(name) !== undefined && this.#rows.answer(name, to)?.answer.ok !== true)
      this.#note(name, to, answer);
  }

  #note(name: SentName, to: string, answer: Answer): void {
    this.#rows.putAnswer(name, to, answer);
    this.#held.onChanged(subjectOf(name));
  }

  // ---- time ----

  /** Removes the messages and answers whose time is over. A sending inbox knows that time itself; an agent gets its message back. */
  #sweep(): void {
    const rows = this.#rows;
    const nowMs = this.#wallMs();
    const first = rows
      .expiries()
      .take(this.#expiredAtOnceMax + 1)
      .toArray();
    let returnedLength = 0;
    for (const [at, { expiresMs, receipt }] of first.entries()) {
      if (expiresMs > nowMs || at === this.#expiredAtOnceMax || returnedLength >= returnedLengthMax) {
        this.#sweepBy(expiresMs);
        break;
      }
      const entry = rows.entry(receipt) as Entry;
      rows.remove(entry);
      rows.head.counts.expired += 1;
      returnedLength += this.#return(entry);
    }
    const keptFromMs = nowMs - hubLimits.answersKeptMs;
    if (rows.oldestSentMs < keptFromMs) rows.deleteSentBefore(keptFromMs);
    this.#sweepBy(rows.oldestSentMs + hubLimits.answersKeptMs + overdueMs);
  }

  /** Sends an agent's message back to it. Returns its length. */
  #return({ message: { from, topic, priority, content }, asker, created }: Entry): number {
    if (!('agent' in from && 'payload' in content)) return 0;
    const message = { to: this.#agent, topic, task: content.payload, priority: taskPriorities[priority] };
    const sending = returnOf({ ...message, reply: asker?.reply }, from.agent, created ?? asker?.created);
    this.#send.push(sending);
    return String(sending.task).length;
  }

  #sweepBy(atMs: number): void {
    this.#dueMs = Math.min(this.#dueMs, Math.max(0, Math.ceil(atMs)));
  }

  /** Setting a timer again drops its task from the queue, so a busy inbox would never get to one that it moves often. */
  #timersAfter(hasSwept: boolean): TimerSetting[] {
    const { head } = this.#rows;
    const atMs = this.#dueMs;
    const setMs = head.sweepMs ?? Number.POSITIVE_INFINITY;
    if (!hasSwept && (atMs >= setMs || setMs <= this.#wallMs())) return [];
    const isIdle = atMs === Number.POSITIVE_INFINITY;
    head.sweepMs = isIdle ? undefined : atMs;
    return [isIdle ? { name: 'sweep', cancel: true } : { name: 'sweep', atMs, everyMs: sweepRetryMs, task: null }];
  }

  // ---- queries ----

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    const query = JSON.parse(question) as InboxQuery;
    const tryAnswer = (): boolean => {
      if (!this.#hasAwaited(query)) return false;
      answer(toBytes(JSON.stringify(this.#read(query))));
      return true;
    };
    if (tryAnswer() || !('waitMs' in query)) return;
    const nowMs = this.#wallMs();
    const subject = query.kind === 'sent' ? subjectOf(query) : arrivals;
    this.#held.hold(subject, { untilMs: nowMs + (query.waitMs ?? 0), tryAnswer }, nowMs);
  }

  #hasAwaited(query: InboxQuery): boolean {
    if (!('waitMs' in query)) return true;
    if (query.kind === 'waiting') return this.#waitingCount() > 0;
    return this.#rows.sent(query)?.receivers.every((to) => this.#rows.hasAnswer(query, to)) ?? true;
  }

  #read(query: InboxQuery): QueryResults[keyof QueryResults] {
    const { counts, waiting, key } = this.#rows.head;
    if (query.kind === 'waiting') return { count: this.#waitingCount(), first: this.#firstWaiting(query.limit) };
    if (query.kind === 'sent') return this.#sentFrom(query, query.from ?? 0);
    if (query.kind === 'sender') return this.#unexpired(query.receipt)?.message.from ?? null;
    return query.kind === 'summary' ? { counts, waiting, key } : { messages: waiting };
  }

  #waitingCount(): number {
    const nowMs = this.#wallMs();
    let count = this.#rows.head.waiting;
    for (const { expiresMs } of this.#rows.expiries()) {
      if (expiresMs > nowMs) break;
      count -= 1;
    }
    return count;
  }

  #firstWaiting(limit: number): QueryResults['waiting']['first'] {
    const nowMs = this.#wallMs();
    const unexpired = this.#rows.entries().filter(({ entry }) => entry.message.expiresMs > nowMs);
    const first: QueryResults['waiting']['first'] = [];
    let leftBytes = hubLimits.pageBytesMax;
    for (const { entry, bytes } of unexpired.take(limit)) {
      leftBytes -= bytes;
      if (leftBytes < 0 && first.length > 0) break;
      first.push({ receipt: entry.receipt, message: entry.message });
    }
    return first;
  }

  #sentFrom(name: SentName, from: number): QueryResults['sent'] {
    const sent = this.#rows.sent(name);
    if (sent === undefined) return null;
    const receivers: Sent['receivers'] = sent.receivers.map((to) => ({ to }));
    let leftBytes = hubLimits.pageBytesMax;
    for (const [at, receiver] of receivers.entries().drop(from)) {
      const { answer, bytes = 0 } = this.#rows.answer(name, receiver.to) ?? {};
      leftBytes -= bytes;
      if (leftBytes < 0 && at > from) return { ...sent, receivers, next: at };
      receiver.answer = answer;
    }
    return { ...sent, receivers };
  }
}

/** A message without a type is an ordinary task for an agent, so agents need not know of the hub. */
function taskFor(to: string, message: Message): unknown {
  if (isInbox(to)) return message;
  const { id, from, type, topic, content } = message;
  return type === undefined && 'payload' in content ? content.payload : { id, from, type, topic, ...content };
}

/** Why a task is no envelope that the container could read; undefined if it is one. An admin may send any task. */
function whyRefused(given: unknown, bytes: number): string | undefined {
  if (!isObject(given) || !isObject(given['from']) || !Number.isFinite(given['expiresMs']))
    return 'an inbox takes only messages of the hub';
  if (bytes > hubLimits.pageBytesMax)
    return `the message has ${bytes} bytes, at most ${hubLimits.pageBytesMax} are taken`;
  try {
    const why = whyNotJson(given);
    return why && `the message${why}`;
  } catch (error) {
    return `the message is ${(error as Error).message}`;
  }
}
