import type { ReachFailure, Registrant } from '../../node/features/registrants/registrant.ts';
import { decode, encode } from '../../node/kernel/interface/codec.ts';
import {
  type Effect,
  type EffectOf,
  passesWrites,
  precedenceOf,
  type Write,
} from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import type { KeysInit } from '../../node/kernel/model/keys.ts';
import type { Message, NodeId, Profile, TraceContext } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';
import type { Instant, NodeInit } from '../../node/node.ts';
import { Clock } from '../engine/clock.ts';
import { type Disk, DiskDamaged, type Unsynced } from '../engine/disk.ts';
import type { Network, Port } from '../engine/network.ts';
import { Inbox, type Processor, workMs } from '../engine/processor.ts';
import type { Program } from '../engine/program.ts';
import type { Random } from '../engine/random.ts';
import type { Timeline } from '../engine/timeline.ts';
import { hashBytes, type Trace } from '../engine/trace.ts';
import { type Process, type RunnerSettings, runnerEffects, SimRunner } from './agents.ts';
import type { WorldKeys } from './keys.ts';

/** The transport between a site and its home, as the machines at both ends use it. */
export interface LinkTransport {
  dial(node: NodeId, effect: EffectOf<'dialHome'>): void;
  send(node: NodeId, effect: EffectOf<'sendFrame'>): void;
  close(node: NodeId, effect: EffectOf<'closeLink'>): void;
  /** The process of a node ended. With `notice` its kernel closes the links; otherwise they fall silent. */
  ended(node: NodeId, notice: boolean): void;
}

/** The node as a host sees it: the production `Node`, or another state machine with the same interface. */
export interface SimNode {
  /** Returns a new array, which the host may extend. */
  handle(event: Event, at: Instant): Effect[];
  /** Handles several events that arrived together; when omitted, the host calls `handle` for each. */
  handleAll?(events: readonly Event[], at: Instant): Effect[];
  /** Returns the last messages to other nodes when the process has to end. */
  lastMessages?(code: number, reason: string, at: Instant): Effect[];
  /** The leader that the node knows of. Only simulated runtime code may ask: checkers do not trust a node's view. */
  leader?(): { id: NodeId } | undefined;
}

export type NodeFactory = (init: NodeInit) => SimNode;

/** Callbacks from a host to the world. */
export interface HostEvents {
  /** An event is about to be passed to the node. */
  happened(node: NodeId, event: Event): void;
  /** The node decided to run a task. */
  decided(node: NodeId, effect: EffectOf<'runTask'>): void;
  /** The node decided on an effect that has to wait for its earlier writes. */
  queued(node: NodeId, effect: Effect): void;
  /** An agent's code began a task. */
  began(node: NodeId, agent: string, task: string): void;
  /** An effect was carried out. */
  did(node: NodeId, effect: Effect): void;
  sent(node: NodeId, cluster: string, message: Message, to: NodeId | undefined): void;
  durable(node: NodeId, writes: readonly Write[]): void;
  /** The process ended by itself: on its own decision, because its disk failed, or because records are damaged. */
  exited(node: NodeId, why: 'exit' | 'diskFailed' | 'diskDamaged', code: number, reason: string): void;
}

export interface HostParts {
  id: NodeId;
  profile: Profile;
  join: string[];
  expect: number;
  growsTo?: number | undefined;
  timeline: Timeline;
  network: Network;
  trace: Trace;
  disk: Disk;
  keys: WorldKeys;
  links(): LinkTransport | undefined;
  /** The cores of the machine, which other nodes may share; undefined if work takes no processor time. */
  processor: Processor | undefined;
  random: Random;
  programs: ReadonlyMap<string, Program>;
  runner: RunnerSettings;
  createNode: NodeFactory;
  events: HostEvents;
  /** Messages and requests that arrive within up to this time are passed to the node together, ms. */
  gatherMsMax: number;
  /** Offset of this machine's wall clock, ms. */
  clockOffsetMs: number;
  /** Seconds of this machine's clocks per second of the world. */
  clockRate: number;
}

/** The networks in which a machine may call registrants, and what it finds there. */
export interface RegistrantAccess {
  networks: readonly string[];
  probe(registrant: Registrant): { afterMs: number; failure?: ReachFailure };
  openSession?: Process['openSession'];
}

type Execute = { [K in Effect['type']]: (effect: EffectOf<K>) => void };

const loadIntervalMs = 1_000;
const dismissedAfterMs = 50;
const ringWriteMs = 20;
const rowWriteMsMax = 4;
/** A write ends within this time after its disk has ceased to hang, ms. */
const hungPollMs = 100;
/** Timers of a real process fire late by up to this time, ms. */
const timerLateMsMax = 1.5;
const batchWritesMax = 4_096;
/** Number of queued events that the load sample of an overloaded process assumes. */
const eventsBehind = 20;
/** Exit codes of production: see docs/operate/runbooks.md. */
const exitCodes = { diskFailed: 74, diskDamaged: 65 };

/**
 * A machine of the world. It runs one process of a node after another on the same disk, and carries out effects in
 * their strict order.
 */
export class Host {
  readonly id: NodeId;
  readonly profile: Profile;
  /** The addresses to join through, from the next start on. */
  readonly join: string[];
  readonly clock: Clock;
  readonly #parts: HostParts;
  readonly #execute: Execute;
  #node: SimNode | undefined;
  #runner: SimRunner | undefined;
  /** While the container engine beside the node is stopped: the time from which the node reports that, ms. */
  #engineReportMs: number | undefined;
  #registrantAccess: RegistrantAccess | undefined;
  /** Number of starts: callbacks that an earlier process scheduled do not run in a later one. */
  #life = 0;
  readonly #inbox: Inbox;
  /** Events that are passed to the node together with the next one, and the hashes of the messages that they came in. */
  #gathered: { events: Event[]; frames: number[] } | undefined;
  #orderedEffects: Effect[] = [];
  /** The first is being written. */
  #rowWrites: EffectOf<'writeRows'>[] = [];
  #isWriting = false;
  #wish = 0;
  /** Number of the last batch that was on the disk before this process started. */
  #foundBatch = 0;
  /** The removed nodes that this process has shut out. */
  readonly #shutOut = new Map<NodeId, EffectOf<'shutOut'>>();

  constructor(parts: HostParts) {
    this.id = parts.id;
    this.profile = parts.profile;
    this.#parts = parts;
    this.join = parts.join;
    this.#inbox = new Inbox(parts.timeline, parts.id, parts.processor);
    this.#execute = this.#effects();
    const originMs = parts.random.fork('origin').between(0, 1_000_000);
    this.clock = new Clock(parts.timeline.nowMs, originMs, parts.clockRate, parts.clockOffsetMs);
  }

  get state(): 'off' | 'running' | 'paused' {
    if (this.#runner === undefined) return 'off';
    return this.#inbox.isPaused ? 'paused' : 'running';
  }

  /** Time that the node takes for each event, ms of the world: above 0 while the machine is overloaded. */
  get serviceMs(): number {
    return this.#inbox.serviceMs;
  }

  set serviceMs(ms: number) {
    this.#inbox.serviceMs = ms;
  }

  /** Time for which new work has to wait for a core of the machine, ms. */
  get processorWaitMs(): number {
    return this.#parts.processor?.waitMs ?? 0;
  }

  get disk(): Disk {
    return this.#parts.disk;
  }

  /** The running state machine, for tests that supply their own. */
  get node(): SimNode | undefined {
    return this.#node;
  }

  /** Number of effects that wait for the disk. */
  get effectsWaiting(): number {
    return this.#orderedEffects.length;
  }

  /** The agent instances of the current process. */
  get runner(): SimRunner | undefined {
    return this.#runner;
  }

  failAgent(agent: string, epoch: number, reason: string): void {
    this.#runner?.fail(agent, epoch, reason);
  }

  /** Stops the container engine with its containers. The node reports that when it has lasted for `reportAfterMs`. */
  stopEngine(reportAfterMs = 0): void {
    this.#engineReportMs ??= this.#parts.timeline.nowMs + reportAfterMs;
    this.#runner?.endContainers();
  }

  startEngine(): void {
    this.#engineReportMs = undefined;
  }

  /** Starts a process: reads the disk, listens, and wakes the node for the first time. */
  start(): void {
    if (this.#runner !== undefined) throw new Error(`${this.id} runs already`);
    const { id, profile, network, random, programs, runner, events, processor } = this.#parts;
    this.#life += 1;
    const lifeRandom = random.fork(`life ${this.#life}`);
    const process = {
      node: id,
      later: this.#later.bind(this),
      feed: this.feed.bind(this),
      gather: this.#gather.bind(this),
      instant: () => this.#instant(),
      began: (agent: string, task: string) => events.began(id, agent, task),
      scaled: this.#scaled.bind(this),
      threadMs: () => processor?.work(workMs.thread) ?? 0,
      isEngineStopped: () => this.#engineReportMs !== undefined,
      openSession: (order: EffectOf<'startAgent'>) => this.#registrantAccess?.openSession?.(order),
    };
    this.#runner = new SimRunner(process, lifeRandom.fork('runner'), programs, runner);
    network.attach(id, profile.addresses, this.#port());
    const keys = this.#parts.keys.start(id);
    this.#later(0, () => this.#boot(lifeRandom, keys), workMs.process);
  }

  #boot(lifeRandom: Random, keys: KeysInit): void {
    const { id, profile, join, expect, growsTo, disk, createNode } = this.#parts;
    const drawn = lifeRandom.fork('node');
    const start = `${id}/${this.#life}`;
    let records: Map<string, Uint8Array>;
    try {
      records = disk.load();
    } catch (error) {
      if (error instanceof DiskDamaged) return this.#exit('diskDamaged', exitCodes.diskDamaged, error.message);
      throw error;
    }
    const at = this.#instant();
    const { batch } = disk;
    this.#foundBatch = batch;
    const random = (): number => drawn.next();
    const { rows } = disk;
    this.#node = createNode({
      onAssembled: (event) => this.#parts.events.happened(this.id, event),
      modules,
      id,
      start,
      profile,
      records,
      rows,
      batch,
      join,
      expect,
      growsTo,
      random,
      keys,
      at,
    });
    this.feed({ type: 'wake' });
    if (this.#registrantAccess !== undefined) this.allowRegistrants(this.#registrantAccess);
    this.#sampleLoad(lifeRandom.fork('load'));
  }

  /** Ends the process at once. With `notice` its connections close; otherwise the machine just falls silent. */
  end(notice: boolean): Unsynced {
    if (this.#runner === undefined) return 'none';
    this.#life += 1;
    this.#node = undefined;
    this.#runner = undefined;
    this.#inbox.clear();
    this.#shutOut.clear();
    this.#gathered = undefined;
    this.#orderedEffects = [];
    this.#rowWrites = [];
    this.#isWriting = false;
    this.clock.go(this.#parts.timeline.nowMs);
    this.#parts.network.detach(this.id, notice);
    this.#parts.links()?.ended(this.id, notice);
    const { written, unsynced } = this.#parts.disk.crash();
    if (written.length > 0) this.#parts.events.durable(this.id, written);
    return unsynced;
  }

  /**
   * Pauses the process. With `clockToo` the whole machine is suspended: for its clocks no time passes until it resumes.
   */
  pause(clockToo = false): void {
    if (this.#runner === undefined) return;
    this.#inbox.pause();
    if (clockToo) this.clock.stop(this.#parts.timeline.nowMs);
  }

  /** Resumes the process. Events that queued up are handled now, in order of arrival. */
  resume(): void {
    if (!this.#inbox.isPaused) return;
    this.clock.go(this.#parts.timeline.nowMs);
    for (const { run, ms } of this.#inbox.resume()) this.#later(0, run, ms);
  }

  request(request: string, operation: Operation, trace?: TraceContext, requester?: string): void {
    const beside = { ...(trace && { trace }), ...(requester !== undefined && { requester }) };
    this.#later(0, () => this.#gather({ type: 'request', request, operation, ...beside }));
  }

  /** Passes on an event of a link between a site and its home. */
  receive(event: Event): void {
    this.#later(0, () => this.#gather(event));
  }

  /** Lets this process and the later ones call registrants. */
  allowRegistrants(access: RegistrantAccess): void {
    this.#registrantAccess = access;
    this.#later(0, () => this.feed({ type: 'networksAllowed', networks: access.networks }));
  }

  #probe(registrant: Registrant): void {
    const { afterMs = 0, failure } = this.#registrantAccess?.probe(registrant) ?? {};
    this.#later(afterMs, () => this.feed({ type: 'registrantProbed', registrant: registrant.id, failure }));
  }

  /** A simulated node has no HTTP API, so it answers another node's call with the call's own body. */
  #echo({ request, call: { headers, body } }: EffectOf<'serveCall'>): void {
    const result = { status: 200, headers, body };
    this.#later(0, () => this.feed({ type: 'callServed', request, outcome: { ok: true, result } }));
  }

  /** Asks the process to stop, as a signal would. */
  stop(): void {
    this.#later(0, () => this.feed({ type: 'stop' }));
  }

  /** Collects external events: as in the live host, those of one turn of the event loop are handled together. */
  #gather(event: Event, frame = 0): void {
    const { gatherMsMax, random } = this.#parts;
    if (gatherMsMax === 0) return this.feed(event, frame);
    const isFirst = this.#gathered === undefined;
    this.#add(event, frame);
    if (isFirst) this.#later(this.#scaled(random.between(0, gatherMsMax)), this.#handleGathered);
  }

  feed(event: Event, frame = 0): void {
    this.#add(event, frame);
    this.#handleGathered();
  }

  #add(event: Event, frame: number): void {
    // Most events come alone, and V8 allocates 17 slots at the first `push` to an empty array.
    if (this.#gathered === undefined) this.#gathered = { events: [event], frames: [frame] };
    else {
      this.#gathered.events.push(event);
      this.#gathered.frames.push(frame);
    }
  }

  readonly #handleGathered = (): void => {
    const gathered = this.#gathered;
    this.#gathered = undefined;
    if (gathered !== undefined) this.#handle(gathered.events, gathered.frames);
  };

  #handle(gathered: readonly Event[], frames: readonly number[]): void {
    const { trace, timeline, events } = this.#parts;
    const node = this.#node;
    if (node === undefined) return;
    for (let i = 0; i < gathered.length; i++) {
      const event = gathered[i] as Event;
      trace.event(timeline.nowMs, this.id, event, frames[i]);
      events.happened(this.id, event);
    }
    const effects = effectsOf(node, gathered, this.#instant());
    // An urgent exit ends this process and drops the remaining effects.
    for (let i = 0; i < effects.length && this.#node === node; i++) {
      const effect = effects[i] as Effect;
      const { type } = effect;
      if (type === 'wakeAt') {
        this.#wakeAt(effect.atMs);
        continue;
      }
      if (type === 'runTask') events.decided(this.id, effect);
      if (passesWrites(effect)) this.#run(effect);
      else {
        events.queued(this.id, effect);
        this.#orderedEffects.push(effect);
      }
    }
    this.#pump();
  }

  #instant(): Instant {
    const { nowMs } = this.#parts.timeline;
    return { nowMs: this.clock.nowMs(nowMs), wallMs: this.clock.wallMs(nowMs) };
  }

  /** Carries out the effects before the next write, then starts that write, in the same order as the live host. */
  #pump(): void {
    if (this.#isWriting || this.#orderedEffects.length === 0) return;
    let at = 0;
    const ordered = this.#orderedEffects;
    for (; at < ordered.length; at++) {
      const effect = ordered[at] as Effect;
      if (effect.type === 'persist') break;
      this.#run(effect);
      // An exit ends this process and drops the remaining effects.
      if (this.#orderedEffects !== ordered) return;
    }
    this.#orderedEffects = at === ordered.length ? [] : ordered.slice(at);
    if (this.#orderedEffects.length > 0) this.#write();
  }

  /** Group commit: syncs all waiting batches as one, then carries out the effects behind them. */
  #write(): void {
    const { disk, events, trace, timeline } = this.#parts;
    const writes: Write[] = [];
    let through = 0;
    for (const [at, effect] of this.#orderedEffects.entries()) {
      if (effect.type !== 'persist') continue;
      if (writes.length > 0 && writes.length + effect.writes.length > batchWritesMax) break;
      trace.effect(timeline.nowMs, this.id, effect);
      writes.push(...effect.writes);
      through = at + 1;
    }
    this.#isWriting = true;
    const synced = (): void => {
      const written = disk.sync();
      if (written === undefined) return this.#onWriteFailed();
      events.durable(this.id, written);
      this.#afterSync(through);
    };
    this.#afterWrite(this.#scaled(disk.begin(writes)), synced, workMs.sync);
  }

  #scaled(ms: number): number {
    return ms * this.#parts.timeline.hardwareFactor;
  }

  /** Like `#later`, for the end of a write, which does not come while the disk hangs. */
  #afterWrite(delayMs: number, ended: () => void, ms = 0): void {
    const look = (): void => (this.disk.trouble === 'hung' ? this.#afterWrite(hungPollMs, ended) : ended());
    this.#later(delayMs, look, ms);
  }

  #afterSync(through: number): void {
    const life = this.#life;
    const due = this.#orderedEffects.slice(0, through);
    this.#orderedEffects = this.#orderedEffects.slice(through);
    // Effects that follow from a durable batch are queued behind those that already wait.
    for (const effect of due) {
      if (effect.type !== 'persist') this.#run(effect);
      if (life !== this.#life) return;
    }
    const last = due.findLast((effect) => effect.type === 'persist');
    if (last !== undefined) this.feed({ type: 'persisted', id: last.id, batch: this.disk.batch });
    if (life !== this.#life) return;
    this.#isWriting = false;
    this.#pump();
  }

  #run(effect: Effect): void {
    const { trace, timeline, events } = this.#parts;
    const { type } = effect;
    if (type === 'send' || type === 'publish') this.#send(effect);
    else {
      trace.effect(timeline.nowMs, this.id, effect);
      (this.#execute[type] as (effect: Effect) => void)(effect);
    }
    events.did(this.id, effect);
  }

  #send(effect: EffectOf<'send'> | EffectOf<'publish'>): void {
    const { network, trace, timeline, events } = this.#parts;
    const { cluster, message } = effect;
    const bytes = encode(cluster, message, { found: this.#foundBatch, batch: this.disk.batch });
    trace.effect(timeline.nowMs, this.id, effect, hashBytes(bytes));
    if (effect.type === 'publish') events.sent(this.id, cluster, message, undefined);
    else events.sent(this.id, cluster, effect.announces ?? message, effect.to);
    if (effect.type === 'send')
      network.send(this.id, effect.to, bytes, message.type, effect.waits, precedenceOf(message));
    else {
      network.publish(this.id, effect.topic, bytes);
      if (this.#parts.processor !== undefined) this.#post(() => {}, workMs.signature);
    }
  }

  #effects(): Execute {
    const { id, network, links } = this.#parts;
    const nothing = (): void => {};
    return {
      persist: nothing,
      send: nothing,
      // No other process has a node's identity here, but a message that cannot be encoded has to fail the run.
      sendBeside: ({ cluster, message }) => void encode(cluster, message),
      publish: nothing,
      wakeAt: nothing,
      reply: nothing,
      report: nothing,
      dial: ({ node }) => network.dial(id, node),
      dialAddress: ({ address }) => network.dialAddress(id, address),
      hangUp: ({ node }) => network.hangUp(id, node),
      shutOut: (effect) => {
        this.#shutOut.set(effect.node, effect);
        this.#dismiss(effect.node);
      },
      probeRegistrant: ({ registrant }) => this.#probe(registrant),
      serveCall: (effect) => this.#echo(effect),
      writeRows: (effect) => this.#rowWrites.push(effect) === 1 && this.#writeRows(),
      keepKeys: (effect) => this.#keepKeys(effect),
      dialHome: (effect) => links()?.dial(id, effect),
      sendFrame: (effect) => links()?.send(id, effect),
      closeLink: (effect) => links()?.close(id, effect),
      progress: nothing,
      startSpan: nothing,
      endSpan: nothing,
      ...runnerEffects(() => this.#runner),
      exit: ({ code, reason }) => this.#exit('exit', code, reason),
    };
  }

  /**
   * Tells a node that is shut out why, and closes the connection a moment later. Unlike the live transport, this host
   * passes on what arrives until then, so that the core has to cope with it.
   */
  #dismiss(node: NodeId): void {
    const notice = this.#shutOut.get(node);
    if (notice === undefined) return;
    const { id, network } = this.#parts;
    network.send(id, node, encode(notice.cluster, notice.message), notice.message.type);
    this.#later(dismissedAfterMs, () => network.hangUp(id, node));
  }

  /** The ring is in use at once, and a crash before the end of its write loses it. */
  #keepKeys(effect: EffectOf<'keepKeys'>): void {
    const { keys, disk } = this.#parts;
    keys.use(this.id, effect);
    this.#afterWrite(ringWriteMs, () => {
      if (disk.trouble !== undefined) return this.#onWriteFailed();
      keys.store(this.id, effect.ring);
      this.feed({ type: 'keysKept', ring: effect.ring });
    });
  }

  /** As with the live writer's thread, the node can read a write before it hears of it, and may crash in between. */
  #writeRows(): void {
    const { disk, random } = this.#parts;
    const [next] = this.#rowWrites;
    if (next === undefined) return;
    const delayMs = (): number => this.#scaled(random.between(0.1, rowWriteMsMax)) * disk.slowness;
    this.#afterWrite(delayMs(), () => {
      if (disk.trouble !== undefined) return this.#onWriteFailed();
      const tables = disk.rows.write(next.writes);
      this.#later(delayMs(), () => {
        this.#rowWrites.shift();
        this.#writeRows();
        this.feed({ type: 'rowsWritten', tables });
      });
    });
  }

  #onWriteFailed(): void {
    this.#exit('diskFailed', exitCodes.diskFailed, `the disk: ${this.disk.trouble}`);
  }

  #exit(why: Parameters<HostEvents['exited']>[1], code: number, reason: string): void {
    const lastEffects = this.#node?.lastMessages?.(code, reason, this.#instant()) ?? [];
    for (const effect of lastEffects) this.#run(effect);
    this.end(true);
    this.#parts.events.exited(this.id, why, code, reason);
  }

  #wakeAt(atMs: number): void {
    const { timeline, random } = this.#parts;
    const wish = ++this.#wish;
    const lateMs = random.between(0, timerLateMsMax);
    // A timer never fires at once, so that a node that always asks for the current time does not stop virtual time.
    const delayMs = Math.max(1, this.clock.untilMs(atMs, timeline.nowMs)) + lateMs;
    this.#later(delayMs, () => {
      if (wish === this.#wish) this.feed({ type: 'wake' });
    });
  }

  #sampleLoad(random: Random): void {
    const disk = this.disk.sample();
    const sample = {
      cpu: random.between(0, 0.5),
      memoryBytes: 100e6 + random.below(50e6),
      // An overloaded process has a long event-loop delay.
      loopDelayMs: random.between(0, 3) + this.serviceMs * eventsBehind,
      engineDown: this.#parts.timeline.nowMs >= (this.#engineReportMs ?? Number.POSITIVE_INFINITY),
      ...(disk && { disk }),
    };
    this.feed({ type: 'load', sample });
    this.#later(loadIntervalMs, () => this.#sampleLoad(random));
  }

  #port(): Port {
    const post = (event: Event): void => this.#post(() => this.feed(event));
    return {
      responsive: () => this.state === 'running',
      ...(this.#parts.processor && { shakeHands: (done) => this.#post(done, workMs.handshake) }),
      connected: (node) =>
        this.#post(() => {
          this.#dismiss(node);
          this.feed({ type: 'connected', node });
        }),
      disconnected: (node) => post({ type: 'disconnected', node }),
      dialFailed: (address) => post({ type: 'dialFailed', address }),
      frame: (from, bytes) =>
        this.#post(() => {
          const { cluster, disk, message } = decode(bytes);
          this.#gather({ type: 'message', from, cluster, message, disk }, hashBytes(bytes));
        }),
      gossip: (from, topic, bytes) =>
        this.#post(
          () => this.#gather({ type: 'gossip', from, topic, ...decode(bytes) }, hashBytes(bytes)),
          workMs.signature,
        ),
    };
  }

  /**
   * Schedules a callback for this process; the callback waits while the process is paused. `ms`: its processor time.
   */
  #later(delayMs: number, run: () => void, ms = 0): void {
    const life = this.#life;
    this.#parts.timeline.after(delayMs, () => {
      if (life === this.#life) this.#post(run, ms);
    });
  }

  #post(run: () => void, ms = 0): void {
    if (this.#runner !== undefined) this.#inbox.post(run, this.#parts.processor === undefined ? 0 : ms);
  }
}

/** Passes events to a node. Nearly always it is one, and a list of lists would take longer than small events. */
function effectsOf(node: SimNode, events: readonly Event[], at: Instant): readonly Effect[] {
  if (node.handleAll !== undefined) return node.handleAll(events, at);
  const effects = node.handle(events[0] as Event, at);
  for (let i = 1; i < events.length; i++) effects.push(...node.handle(events[i] as Event, at));
  return effects;
}
