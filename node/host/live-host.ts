import { setTimeout as delay } from 'node:timers/promises';
import { decode, encode, wireVersion, wireVersionOf } from '../kernel/interface/codec.ts';
import {
  type Effect,
  type EffectOf,
  type ModuleEffectType,
  passesWrites,
  precedenceOf,
  type Report,
  type Write,
} from '../kernel/interface/effect.ts';
import type { Event } from '../kernel/interface/event.ts';
import type { Metric } from '../kernel/interface/metric.ts';
import type { Operation, Outcome } from '../kernel/interface/operation.ts';
import { exitCodeDiskHangs } from '../kernel/membership/disk-watchdog.ts';
import { errors, refusal } from '../kernel/model/errors.ts';
import type { RequesterLine } from '../kernel/model/requester.ts';
import type { NodeId, Topic, TraceContext } from '../kernel/wire/message.ts';
import type { Instant, Node } from '../node.ts';
import { HostMetrics, type Present } from './host-metrics.ts';
import type { KeyStore } from './keys/key-store.ts';
import { lastMessagesMs } from './network/last-message.ts';
import type { OnReport, RowDisk, Runner, RunnerReport, Store, Transport, TransportEvents } from './runner/ports.ts';

export interface LiveHostInit {
  transport: Transport;
  store: Store;
  rows: Pick<RowDisk, 'write' | 'close'>;
  keys: Pick<KeyStore, 'keep'>;
  /** Creates the runner, which reports to `onReport`, and passes each line that an agent prints to `printed`. */
  createRunner(onReport: OnReport, printed: (agent: string, line: string) => void): Runner;
  /** Creates the node. `at`: time of its start. */
  createNode(at: Instant): Node;
  onReport(report: Report): void;
  /** Carry out the effects of modules. */
  moduleEffects?: { [T in ModuleEffectType]?: (effect: EffectOf<T>) => void };
  /** Records the spans of traced work; undefined while tracing is off. */
  spans?: { onEvent(event: Event): Event; onEffect(effect: Effect): Effect } | undefined;
  /** The node has ended or cannot go on. No other callback follows. */
  onExit(code: number, reason: string): void;
  /** A write failed, so its data is not on disk, and the process must end. */
  onStoreFailure(error: Error): void;
  log(level: 'info' | 'warn' | 'error', text: string, details?: Record<string, unknown>): void;
}

interface Asked {
  resolve(outcome: Outcome): void;
  /**
   * Receives what a task reports before it is done: JSON, numbered from 1. A task that is run again starts again at 1.
   */
  progress: ((number: number, value: Uint8Array) => void) | undefined;
}

/** Timers fire up to this much later on an idle machine, ms. */
const timerMs = 1;
const batchWritesMax = 4_096;
const askedMax = 20_000;
/**
 * Largest number of effects that wait behind one write. All nodes together do not cause as many within minutes, so the
 * disk hangs when it is reached, and the write would never end.
 */
const orderedMax = 200_000;
const invalidLoggedMax = 100;
/** Reports that a recovery or a move waits for. All others of one turn are handled together. */
const awaitedReports: ReadonlySet<RunnerReport['type']> = new Set(['agentStarted', 'agentPrepared', 'agentFailed']);
const protocolAdvice = 'stop the nodes of the older release, and start them with the newer one';

/**
 * Connects one node's core to the real world: passes on what happens as events, and carries out the effects in their
 * order. While a batch is written to disk, the effects behind it wait, and the batches that gather meanwhile are
 * written together.
 */
export class LiveHost {
  readonly #init: LiveHostInit;
  #node: Node | undefined;
  readonly #runner: Runner;
  /** The last batch that the store had before this start. */
  readonly #foundBatch: number;
  #effects: Effect[] = [];
  #isWriting = false;
  #isPumping = false;
  #isStopped = false;
  #isHandling = false;
  #inbox: Event[] = [];
  #isGathering = false;
  #wakeTimer: NodeJS.Timeout | undefined;
  #delayMs = 0;
  readonly #openRequests = new Map<string, Asked>();
  readonly #metrics = new HostMetrics();
  #connections = 0;
  #requests = 0;
  #invalid = 0;
  /** The connected peers that speak another protocol version, with that version. */
  readonly #otherProtocols = new Map<NodeId, number>();
  /** The peers whose protocol version is in the log: such a peer connects again every few seconds. */
  readonly #loggedProtocols = new Set<NodeId>();
  #hasAnnouncedEnd = false;
  /** Whether messages about the end are on their way. */
  #isAnnouncingEnd = false;

  constructor(init: LiveHostInit) {
    this.#init = init;
    this.#foundBatch = init.store.batch;
    this.#runner = init.createRunner(
      (report) => (awaitedReports.has(report.type) ? this.dispatch(report) : this.gather(report)),
      (agent, line) => this.#onPrinted(agent, line),
    );
  }

  /** A line waits for the next event, so that printing wakes nothing. A request for the output is such an event. */
  #onPrinted(agent: string, line: string): void {
    if (!this.#isStopped) this.#inbox.push({ type: 'agentPrinted', agent, atMs: now().wallMs, line });
  }

  /** The node; undefined until `start` has found out under which addresses it can be reached. */
  get node(): Node | undefined {
    return this.#node;
  }

  /** Gives the transport as much more time as the node's own timeouts have at present. */
  followTimeoutScale(): void {
    this.#init.transport.stretchTimeouts?.(this.#node?.timeoutScale ?? 1);
  }

  async start(): Promise<void> {
    const events: TransportEvents = {
      connected: (node) => {
        this.#connections += 1;
        this.dispatch({ type: 'connected', node });
      },
      disconnected: (node) => {
        this.#connections -= 1;
        this.#otherProtocols.delete(node);
        this.dispatch({ type: 'disconnected', node });
      },
      dialFailed: (address, cause) => this.dispatch({ type: 'dialFailed', address, cause }),
      frame: (from, bytes) => this.#onFrame(from, bytes),
      gossip: (from, topic, bytes) => this.#onGossip(from, topic, bytes),
    };
    await this.#init.transport.start(events);
    this.#node = this.#init.createNode(now());
    this.dispatch({ type: 'wake' });
  }

  /**
   * Passes an event to the node. Events that arise while the node handles others are handled right after these, in
   * order.
   */
  dispatch(event: Event): void {
    if (this.#isStopped) return;
    this.#inbox.push(event);
    this.#handleInbox();
  }

  /**
   * Passes an event to the node together with all others of the same turn of the event loop, so that many requests, or
   * the results of many agents, make one batch for the disk.
   */
  gather(event: Event): void {
    if (this.#isStopped) return;
    this.#inbox.push(event);
    if (this.#isGathering) return;
    this.#isGathering = true;
    setImmediate(() => {
      this.#isGathering = false;
      this.#handleInbox();
    });
  }

  #handleInbox(): void {
    const node = this.#node;
    if (this.#isHandling || node === undefined) return;
    this.#isHandling = true;
    try {
      while (this.#inbox.length > 0 && !this.#isStopped) {
        const events = this.#inbox;
        this.#inbox = [];
        const { spans } = this.#init;
        if (spans === undefined) for (const effect of node.handleAll(events, now())) this.#take(effect);
        else {
          const traced = events.map((event) => spans.onEvent(event));
          for (const effect of node.handleAll(traced, now())) this.#take(spans.onEffect(effect));
        }
        this.#pump();
      }
    } catch (error) {
      // After an exception, the state in memory cannot be trusted. The process ends, and the next start reads the disk.
      this.#init.log('error', 'the node failed', { error: String(error), stack: (error as Error).stack });
      this.#exit(70, `the node failed: ${String(error)}`);
    } finally {
      this.#isHandling = false;
    }
  }

  /** Like `ask`, and counted in the metrics. The node's own requests, such as the flushes of journals, are not. */
  async askForClient(...request: Parameters<LiveHost['ask']>): Promise<Outcome> {
    const askedMs = performance.now();
    const outcome = await this.ask(...request);
    this.#metrics.onAnswered(request[0].type, outcome, performance.now() - askedMs);
    return outcome;
  }

  /** Passes an operation to the node. Resolves with its outcome and never rejects. `progress`: see `Asked`. */
  ask(
    operation: Operation,
    progress?: Asked['progress'],
    trace?: TraceContext,
    requester?: RequesterLine,
    checked?: readonly string[],
  ): Promise<Outcome> {
    if (this.#isStopped || this.#openRequests.size >= askedMax) {
      const error = this.#isStopped
        ? errors.nodeEnding({})
        : errors.backlogFull({ what: 'requests at this node', max: askedMax });
      return Promise.resolve(refusal(error));
    }
    this.#requests += 1;
    const request = `r${this.#requests}`;
    return new Promise((resolve) => {
      this.#openRequests.set(request, { resolve, progress });
      this.gather({ type: 'request', request, operation, trace, requester, checked });
    });
  }

  /**
   * Tells the other nodes why this process is about to end, as far as possible. The process must leave `lastMessagesMs`
   * for that. The host handles no events after this call.
   */
  announceEnd(code: number, reason: string): void {
    this.#isStopped = true;
    if (this.#hasAnnouncedEnd) return;
    this.#hasAnnouncedEnd = true;
    try {
      const effects = this.#node?.lastMessages(code, reason, now()) ?? [];
      this.#isAnnouncingEnd = effects.length > 0;
      for (const effect of effects) this.#run(effect);
    } catch (error) {
      // The process ends anyway.
      this.#init.log('warn', 'the other nodes were not told why this node ends', { error: String(error) });
    }
  }

  /** Number of operations that wait for their outcome. */
  get openRequestCount(): number {
    return this.#openRequests.size;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#wakeTimer);
    for (const { resolve } of this.#openRequests.values()) {
      resolve(refusal(errors.outcomeUnknown({ what: 'request' })));
    }
    this.#openRequests.clear();
    const stopTransport = async (): Promise<void> => {
      if (this.#isAnnouncingEnd) await delay(lastMessagesMs);
      await this.#init.transport.stop();
    };
    await Promise.allSettled([this.#runner.stopAll(), stopTransport()]);
    await this.#init.rows.close().catch(() => {});
    await this.#init.store.close().catch(() => {});
  }

  // ---- effects ----

  /** Carries out an effect at once if it need not wait for the disk. Otherwise the effect is queued. */
  #take(effect: Effect): void {
    if (this.#isStopped) return;
    if (effect.type === 'wakeAt') this.#wakeAt(effect.atMs);
    else if (passesWrites(effect)) this.#run(effect);
    else if (this.#effects.length < orderedMax) this.#effects.push(effect);
    else this.#exit(exitCodeDiskHangs, `a write to disk does not end, and ${orderedMax} effects wait for it`);
  }

  /**
   * Carries out the queued effects up to the next write. An effect can cause an event, whose effects join the end of
   * the queue, so only one call at a time goes through it.
   */
  #pump(): void {
    if (this.#isWriting || this.#isPumping || this.#isStopped) return;
    this.#isPumping = true;
    try {
      for (let next = this.#effects[0]; next !== undefined && next.type !== 'persist'; next = this.#effects[0]) {
        this.#effects.shift();
        this.#run(next);
        if (this.#isStopped) return;
      }
    } finally {
      this.#isPumping = false;
    }
    if (this.#effects.length > 0) this.#write();
  }

  /** Writes the queued batches together, then carries out the effects that waited for them. */
  #write(): void {
    const writes: Write[] = [];
    let through = 0;
    for (const [at, effect] of this.#effects.entries()) {
      if (effect.type !== 'persist') continue;
      if (writes.length > 0 && writes.length + effect.writes.length > batchWritesMax) break;
      // Spread into one call, the removals of a long log would overflow the stack.
      for (const write of effect.writes) writes.push(write);
      through = at + 1;
    }
    this.#isWriting = true;
    if (writes.length > 0) this.#metrics.onWriteBegun();
    const durable = () => {
      if (writes.length > 0) this.#metrics.onWritten();
      const due = this.#effects.slice(0, through);
      this.#effects = this.#effects.slice(through);
      // Effects that follow from a durable batch are queued behind those that already wait.
      for (const effect of due) {
        if (this.#isStopped) return;
        if (effect.type !== 'persist') this.#run(effect);
      }
      const last = due.findLast((effect) => effect.type === 'persist');
      if (last !== undefined) this.dispatch({ type: 'persisted', id: last.id, batch: this.#init.store.batch });
      this.#isWriting = false;
      this.#pump();
    };
    if (writes.length === 0) {
      queueMicrotask(durable);
      return;
    }
    this.#init.store.write(writes).then(durable, this.#onWriteFailed);
  }

  readonly #onWriteFailed = (error: Error): void => {
    this.#isStopped = true;
    this.#init.onStoreFailure(error);
  };

  #writeRows({ writes }: EffectOf<'writeRows'>): void {
    this.#init.rows.write(writes).then((tables) => this.gather({ type: 'rowsWritten', tables }), this.#onWriteFailed);
  }

  #keepKeys({ ring, members }: EffectOf<'keepKeys'>): void {
    const kept = this.#init.keys.keep(ring, members);
    kept.then((newest) => this.dispatch({ type: 'keysKept', ring: newest }), this.#onWriteFailed);
  }

  #run(effect: Effect): void {
    const { transport } = this.#init;
    switch (effect.type) {
      case 'send':
        return this.#encoded(effect, (bytes) =>
          transport.send(effect.to, bytes, effect.waits, precedenceOf(effect.message)),
        );
      case 'sendBeside':
        return this.#encoded(effect, (bytes) => transport.sendBeside(effect.to, bytes));
      case 'publish':
        this.#metrics.onGossip('sent');
        return this.#encoded(effect, (bytes) => transport.publish(effect.topic, bytes));
      case 'dial':
        return transport.dial(effect.node, effect.addresses);
      case 'dialAddress':
        return transport.dialAddress(effect.address);
      case 'hangUp':
        return transport.hangUp(effect.node);
      case 'shutOut':
        return this.#encoded(effect, (bytes) => transport.shutOut(effect.node, bytes));
      case 'keepKeys':
        return this.#keepKeys(effect);
      case 'writeRows':
        return this.#writeRows(effect);
      case 'startAgent':
      case 'stopAgent':
      case 'renewAgent':
      case 'prepareAgent':
      case 'releaseAgent':
      case 'keepThreads':
      case 'runTask':
      case 'queryAgent':
      case 'storeAnswer':
      case 'recallTasks':
      case 'cancelTask':
        return this.#runner.send(effect);
      case 'progress':
        return this.#openRequests.get(effect.request)?.progress?.(effect.number, effect.value);
      case 'reply': {
        const openRequest = this.#openRequests.get(effect.request);
        this.#openRequests.delete(effect.request);
        return openRequest?.resolve(effect.outcome);
      }
      case 'report':
        if (effect.report.kind === 'agentFailed' && effect.report.index === 0) this.#metrics.onAgentFailed();
        return this.#init.onReport(effect.report);
      case 'exit':
        return this.#exit(effect.code, effect.reason);
      case 'persist':
      case 'wakeAt':
      case 'startSpan':
      case 'endSpan':
        return;
      default:
        return this.#init.moduleEffects?.[effect.type]?.(effect as never);
    }
  }

  #encoded(
    { message, cluster }: EffectOf<'send' | 'sendBeside' | 'publish' | 'shutOut'>,
    use: (bytes: Uint8Array) => void,
  ): void {
    let bytes: Uint8Array;
    try {
      bytes = encode(cluster, message, { found: this.#foundBatch, batch: this.#init.store.batch });
    } catch (error) {
      this.#init.log('error', 'a message was not sent', { type: message.type, error: String(error) });
      return;
    }
    this.#metrics.onSent(message.type, bytes.byteLength);
    use(bytes);
  }

  #wakeAt(atMs: number): void {
    clearTimeout(this.#wakeTimer);
    if (this.#isStopped || atMs === Number.POSITIVE_INFINITY) return;
    const waitMs = Math.max(0, Math.ceil(atMs - performance.now()));
    const dueMs = performance.now() + waitMs + timerMs;
    this.#wakeTimer = setTimeout(() => {
      this.#delayMs = Math.max(this.#delayMs, performance.now() - dueMs);
      this.dispatch({ type: 'wake' });
    }, waitMs);
  }

  /**
   * Returns the longest delay of the event loop since the last call, ms. The node wakes up several times a second anyway,
   * so this needs no timer of its own.
   */
  takeDelayMs(): number {
    const delayMs = this.#delayMs;
    this.#delayMs = 0;
    this.#metrics.onLoopDelay(delayMs);
    return delayMs;
  }

  /** What this host has counted and measured since its start. */
  metrics(agents: Present['agents']): Metric[] {
    return this.#metrics.all({ openRequests: this.#openRequests.size, connections: this.#connections, agents });
  }

  #exit(code: number, reason: string): void {
    if (this.#isStopped) return;
    clearTimeout(this.#wakeTimer);
    this.announceEnd(code, reason);
    this.#init.onExit(code, reason);
  }

  // ---- messages from the network ----

  /** Says which peers speak another protocol version, as the end of a reason why the node waits; empty if none does. */
  protocolMismatch(): string {
    const { size } = this.#otherProtocols;
    if (size === 0) return '';
    const versions = [...new Set(this.#otherProtocols.values())].join(' or ');
    const peers = size === 1 ? '1 node that it reaches speaks' : `${size} nodes that it reaches speak`;
    return `. ${peers} protocol version ${versions}, and this node ${wireVersion}: ${protocolAdvice}`;
  }

  #onOtherProtocol(from: NodeId, version: number): void {
    this.#otherProtocols.set(from, version);
    if (this.#loggedProtocols.has(from) || this.#loggedProtocols.size >= invalidLoggedMax) return;
    this.#loggedProtocols.add(from);
    const text = `a node speaks protocol version ${version}, and this node ${wireVersion}. Its messages are dropped, and nothing is changed: ${protocolAdvice}`;
    this.#init.log('warn', text, { from });
  }

  #onFrame(from: NodeId, bytes: Uint8Array): void {
    const version = wireVersionOf(bytes) ?? wireVersion;
    if (version !== wireVersion) return this.#onOtherProtocol(from, version);
    const decoded = this.#decoded(from, bytes);
    if (decoded === undefined) return;
    const { message } = decoded;
    if (message.type === 'hello') this.#init.transport.locate(from, message.body.profile?.addresses ?? []);
    this.gather({ type: 'message', from, ...decoded });
  }

  #onGossip(from: NodeId, topic: Topic, bytes: Uint8Array): void {
    this.#metrics.onGossip('received');
    if ((wireVersionOf(bytes) ?? wireVersion) !== wireVersion) return;
    const decoded = this.#decoded(from, bytes);
    if (decoded !== undefined) this.gather({ type: 'gossip', from, topic, ...decoded });
  }

  #decoded(from: NodeId, bytes: Uint8Array): ReturnType<typeof decode> | undefined {
    try {
      const decoded = decode(bytes);
      this.#metrics.onReceived(decoded.message.type, bytes.byteLength);
      return decoded;
    } catch (error) {
      this.#invalid += 1;
      if (this.#invalid <= invalidLoggedMax) {
        this.#init.log('warn', 'a message was dropped', { from, reason: String(error), dropped: this.#invalid });
      }
      return undefined;
    }
  }
}

/** The only place where the clocks of the live node are read. */
function now(): Instant {
  return { nowMs: performance.now(), wallMs: Date.now() };
}
