import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { NodeId, Profile, TraceContext } from '../../node/kernel/wire/message.ts';
import { Node } from '../../node/node.ts';
import { stepsAside } from '../../node/store/quarantine.ts';
import { type Observer, Observers, Violation, type WorldAct, WorldFailure } from '../engine/checker.ts';
import { Disk, type DiskSettings, type DiskTrouble, defaultDisk } from '../engine/disk.ts';
import { guarded } from '../engine/guard.ts';
import { defaultNetwork, Network, type NetworkSettings } from '../engine/network.ts';
import { Processor, type ProcessorSettings } from '../engine/processor.ts';
import type { Program } from '../engine/program.ts';
import { Random } from '../engine/random.ts';
import { addressIndexOf, addressOf, between, type Cut, profileOf } from '../engine/reach.ts';
import { Timeline } from '../engine/timeline.ts';
import { Trace } from '../engine/trace.ts';
import { defaultRunner, type RunnerSettings } from './agents.ts';
import { WorldCredentials } from './credentials.ts';
import type { LinkTransport } from './host.ts';
import { Host, type HostEvents, type NodeFactory } from './host.ts';
import { WorldKeys } from './keys.ts';

type Report = EffectOf<'report'>['report'];

/** What a cluster shares with the other clusters of a run with sites. Each has a network of its own. */
export interface SharedTime {
  timeline: Timeline;
  trace: Trace;
  /** The ids of this cluster's nodes are this prefix and a number. */
  idPrefix: string;
}

export interface WorldOptions {
  /** Seed of all random numbers. */
  seed: string;
  /** Number of nodes at the beginning. */
  nodes: number;
  /** Number of founding members that each node waits for; `nodes` when omitted. */
  expect?: number;
  /** The first `expect` nodes alone found the cluster, as under `conclave up`, and the others announce this size. */
  growsTo?: number;
  /** Nodes start within this time of each other, ms. */
  startSpreadMs?: number;
  /** Maximum offset of the wall clocks, ms. */
  clockOffsetMsMax?: number;
  /** Maximum relative drift of the monotonic clocks. */
  clockDriftMax?: number;
  /** Fields of a machine's profile that differ from the default, by the index of its address. */
  profile?: (index: number) => Partial<Profile>;
  /** Programs of the agents, by type. */
  programs?: Readonly<Record<string, Program>>;
  checkers?: readonly Observer[];
  network?: Partial<NetworkSettings>;
  disk?: Partial<DiskSettings>;
  /**
   * Whether a node quarantines a damaged store and joins as a new member, as production does by default; otherwise it
   * ends.
   */
  rejoins?: boolean;
  /** Machines on which work takes time; when omitted, it takes none. */
  processor?: ProcessorSettings;
  /** Number of nodes whose addresses every node is given to join; 3 when omitted. */
  joins?: number;
  runner?: Partial<RunnerSettings>;
  /** Messages and requests that reach a node within this time are passed to it together, ms; 0 when omitted. */
  gatherMsMax?: number;
  /** Suspended machines keep their clocks running: leases rely on that. */
  clocksAlwaysRun?: boolean;
  /** Whether the nodes run without a network key. */
  isKeyless?: boolean;
  /** The trace context of the requests that have none of their own; none when omitted. */
  traceContext?: TraceContext;
  /** Creates another state machine instead of the production node: a scripted one in tests, or consensus alone. */
  createNode?: NodeFactory;
  /** The world has its time to itself when omitted. */
  shared?: SharedTime | undefined;
}

/** State of a request. `lost`: the node that was asked died first, so it is unknown whether the request took effect. */
export interface Asked {
  readonly id: string;
  readonly node: NodeId;
  readonly operation: Operation;
  readonly askedMs: number;
  state: 'waiting' | 'answered' | 'lost';
  answeredMs: number;
  outcome: Outcome | undefined;
  /** Called once, when the request is no longer waiting. */
  done: ((asked: Asked) => void) | undefined;
}

export interface Exit {
  node: NodeId;
  why: Parameters<HostEvents['exited']>[1];
  code: number;
  reason: string;
}

const joinsDefault = 3;
/** Probability that a process dies before a step of quarantining its store. */
const quarantineCrashChance = 0.1;
/** Virtual time between two reports of progress, ms. */
const progressEveryMs = 5_000;
const reportsMax = 5_000;
const stepsMax = 200_000_000;
const shown = { lines: 30, nodes: 6 };

/**
 * A world of simulated machines that run the production `Node`. One seed determines every delay, loss and fault, so
 * that a run can be repeated. Time is virtual and starts at 0 ms.
 *
 * Checks `anytime-one-answer`: a request is answered once.
 */
export class World {
  readonly random: Random;
  readonly timeline: Timeline;
  readonly trace: Trace;
  readonly network: Network;
  readonly keys: WorldKeys;
  readonly credentials: WorldCredentials;
  /** The links to this cluster's home or sites; without them a dial gets no answer. */
  links: LinkTransport | undefined;
  #isFounded = false;
  /** Reports of each node, oldest first, across its restarts; bounded by `reportsMax`. */
  readonly reports = new Map<NodeId, Report[]>();
  readonly exits: Exit[] = [];
  /** Machines whose disk is lost for good: another machine has taken over their address. */
  readonly gone = new Set<NodeId>();
  /** Machines whose scheduled first start is cancelled. */
  readonly #calledOff = new Set<NodeId>();
  readonly #options: WorldOptions;
  readonly #hosts = new Map<NodeId, Host>();
  readonly #processors = new Map<number, Processor>();
  readonly #openRequests = new Map<string, Asked>();
  readonly #programs: Map<string, Program>;
  readonly #observers: Observers;
  readonly #hostEvents: HostEvents;
  #requestCount = 0;
  #steps = 0;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.random = new Random(options.seed);
    this.timeline = options.shared?.timeline ?? new Timeline();
    this.trace = options.shared?.trace ?? new Trace();
    this.network = new Network(this.timeline, this.random.fork('network'), { ...defaultNetwork, ...options.network });
    this.#programs = new Map(Object.entries(options.programs ?? {}));
    this.credentials = new WorldCredentials(this.timeline, options.isKeyless);
    const proofsOf = (node: NodeId) => this.credentials.proofsOf(node);
    this.keys = new WorldKeys(this.network, this.timeline, proofsOf, options.isKeyless);
    this.#observers = new Observers([this.keys, this.credentials, ...(options.checkers ?? [])]);
    this.#hostEvents = this.#listen();
    const starts = this.random.fork('starts');
    for (let i = 0; i < options.nodes; i++) this.addNode(starts.between(0, options.startSpreadMs ?? 0));
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  /** All machines that can be started, running or not. */
  get nodes(): NodeId[] {
    return [...this.#hosts.keys()].filter((node) => !this.gone.has(node));
  }

  /** Nodes whose process exists and is not paused. */
  get running(): NodeId[] {
    return this.nodes.filter((node) => this.host(node).state === 'running');
  }

  host(node: NodeId): Host {
    const host = this.#hosts.get(node);
    if (host === undefined) throw new RangeError(`there is no node ${node}; there are ${this.nodes.join(', ')}`);
    return host;
  }

  /** Monotonic clock of a machine, ms. */
  clockMs(node: NodeId): number {
    return this.host(node).clock.nowMs(this.nowMs);
  }

  watch(observer: Observer): void {
    this.#observers.add(observer);
  }

  /** Ends the watch of all observers that do not outlast a cluster. Only between two steps. */
  dismissObservers(): void {
    this.#observers.dismiss();
  }

  /** Adds the program of a type whose code needs the world. */
  install(type: string, program: Program): void {
    this.#programs.set(type, program);
  }

  /** Records an action of the world in the trace and reports it to the observers. */
  act(kind: WorldAct['kind'], node: NodeId | 'world', text: string): void {
    this.trace.fault(this.nowMs, node, text);
    if (kind === 'fault') this.trace.faultCount += 1;
    for (const acted of this.#observers.acted) acted({ kind, node, text });
  }

  // ---- time ----

  /** Runs the next scheduled callback; returns false when none is scheduled. */
  step(): boolean {
    return guarded(() => this.#step());
  }

  /** The same for callers that are guarded already. */
  #step(): boolean {
    this.#steps += 1;
    if (this.#steps > stepsMax) throw this.failure(`more than ${stepsMax} steps: something goes round and round`);
    try {
      return this.timeline.step();
    } catch (error) {
      throw this.failure(error instanceof Error ? (error.stack ?? error.message) : String(error), error);
    }
  }

  /** Runs everything up to a moment of virtual time. */
  run(untilMs: number): void {
    guarded(() => {
      while (this.timeline.nextMs() <= untilMs) this.#step();
    });
    this.timeline.idleUntil(untilMs);
  }

  /** `onProgress` gets the virtual time every few seconds. */
  runFor(forMs: number, onProgress?: (nowMs: number) => void): void {
    const endMs = this.nowMs + forMs;
    do {
      this.run(Math.min(endMs, this.nowMs + progressEveryMs));
      onProgress?.(this.nowMs);
    } while (this.nowMs < endMs);
  }

  /**
   * Runs until a condition holds and returns how long that took, ms. Throws an error with the trace when it takes
   * longer than `withinMs`.
   */
  runUntil(condition: () => boolean, withinMs: number, what = 'the condition', checker = 'eventually'): number {
    const startMs = this.nowMs;
    guarded(() => {
      while (!condition()) {
        if (this.timeline.nextMs() > startMs + withinMs || !this.#step()) {
          const reason = `${what} did not hold within ${withinMs} ms from ${startMs.toFixed(0)} ms on`;
          throw this.failure(reason, new Violation(checker, reason));
        }
      }
    });
    return this.nowMs - startMs;
  }

  /** Creates an error with the seed, the time and the last events of the nodes. */
  failure(what: string, cause?: unknown): Error {
    if (cause instanceof WorldFailure) return cause;
    const tail = (who: NodeId): string => this.trace.last(who, shown.lines).join('\n');
    const lines = [`--- world\n${tail('world')}`];
    for (const node of this.nodes.slice(0, shown.nodes))
      lines.push(`--- ${node} (${this.host(node).state})\n${tail(node)}`);
    const text = `seed ${this.random.seed} at ${this.nowMs.toFixed(3)} ms: ${what}\n${lines.join('\n')}`;
    return new WorldFailure(text, this.nowMs, cause);
  }

  // ---- machines ----

  /**
   * Number of founding members that a new machine waits for. Where a part of the nodes founds the cluster, those that come
   * later only join it: a few of them alone could found another one.
   */
  get #founders(): number {
    const { expect, nodes, growsTo } = this.#options;
    if (expect === undefined) return nodes;
    if (growsTo !== undefined && this.#hosts.size >= expect && this.#hosts.size < nodes) return 0;
    return this.#isFounded ? 0 : expect;
  }

  /**
   * Adds a machine, which starts after `delayMs`. `address`: index of its address, counted from 0; a new one by
   * default. `founders`: number of founding members that it waits for.
   */
  addNode(delayMs = 0, address = this.#hosts.size, founders = this.#founders): NodeId {
    const { nodes, profile, createNode, disk, runner, joins = joinsDefault } = this.#options;
    const id = `${this.#options.shared?.idPrefix ?? 'n'}${this.#hosts.size + 1}`;
    const random = this.random.fork(`node ${id}`);
    const clock = random.fork('clock');
    const host = new Host({
      id,
      profile: { ...profileOf(id, address), ...profile?.(address) },
      join: Array.from({ length: Math.min(joins, nodes) }, (_, i) => addressOf(i)),
      expect: founders,
      growsTo: this.#options.growsTo,
      timeline: this.timeline,
      network: this.network,
      trace: this.trace,
      disk: new Disk(random.fork('disk'), { ...defaultDisk, ...disk }),
      keys: this.keys,
      links: () => this.links,
      processor: this.#processorAt(address),
      random,
      programs: this.#programs,
      runner: { ...defaultRunner, ...runner },
      createNode: createNode ?? ((init) => new Node(init)),
      events: this.#hostEvents,
      gatherMsMax: this.#options.gatherMsMax ?? 0,
      clockOffsetMs: clock.between(-1, 1) * (this.#options.clockOffsetMsMax ?? 0),
      clockRate: 1 + clock.between(-1, 1) * (this.#options.clockDriftMax ?? 0),
    });
    this.#hosts.set(id, host);
    this.reports.set(id, []);
    this.timeline.after(delayMs, () => {
      if (host.state === 'off' && !this.gone.has(id) && !this.#calledOff.has(id)) this.#start(host, true);
    });
    return id;
  }

  #processorAt(address: number): Processor | undefined {
    const { processor: settings } = this.#options;
    if (settings === undefined) return undefined;
    const machine = Math.floor(address / settings.nodes);
    const processor = this.#processors.get(machine) ?? new Processor(this.timeline, settings);
    this.#processors.set(machine, processor);
    return processor;
  }

  /** The longest time for which new work has to wait on any machine, ms. */
  get processorWaitMs(): number {
    return Math.max(0, ...this.#processors.values().map(({ waitMs }) => waitMs));
  }

  /**
   * Ends the process of a node; its kernel closes the connections. `silent`: the machine loses power and no peer is
   * notified.
   */
  crash(node: NodeId, how: 'noticed' | 'silent' = 'noticed'): void {
    if (this.host(node).state === 'off') return;
    const unsynced = this.host(node).end(how === 'noticed');
    const batch = unsynced === 'none' ? '' : `, the batch on its way to the disk was ${unsynced}`;
    this.act('fault', node, `${how === 'noticed' ? 'crash' : 'loss of power'}${batch}`);
    this.#lose(node);
  }

  /** Cancels the first start of a machine that has not started yet; it stays off until `restart`. */
  callOff(node: NodeId): void {
    this.#calledOff.add(node);
  }

  /** Starts a machine that is off, on its existing disk. Does nothing if another node has taken over its address. */
  restart(node: NodeId): void {
    if (this.gone.has(node)) return;
    this.#calledOff.add(node);
    this.act('mend', node, 'start');
    this.#start(this.host(node), false);
  }

  /**
   * Loses a machine with its disk. A new node, unknown to the cluster, starts at its address; returns the id of the new
   * node.
   */
  replace(node: NodeId, delayMs = 0): NodeId {
    this.crash(node);
    this.gone.add(node);
    const heir = this.addNode(delayMs, addressIndexOf(this.host(node).profile));
    this.act('fault', node, `its disk is lost for good; ${heir} takes its place`);
    return heir;
  }

  /**
   * Quarantines the damaged store of a node, in the steps of production; then another node starts at its address. The
   * process may die before each step, and the next start finds the damage again.
   */
  #quarantine(node: NodeId): void {
    const random = this.random.fork(`aside ${node} ${this.exits.length}`);
    const { disk, profile } = this.host(node);
    for (const step of stepsAside('', 'aside')) {
      if (random.chance(quarantineCrashChance))
        return this.act('fault', node, 'dies while it sets its damaged store aside');
      disk.carryOut(step);
    }
    this.gone.add(node);
    const heir = this.addNode(0, addressIndexOf(profile), disk.isRejoining ? 0 : undefined);
    this.keys.inherit(heir, node);
    this.credentials.inherit(heir, node);
    this.act('mend', node, `its damaged store is set aside, and it goes on as ${heir}`);
  }

  /**
   * Pauses a process: it receives and does nothing while time goes on for the others. `clockToo`: its clocks stop as
   * well.
   */
  pause(node: NodeId, clockToo = false): void {
    const stopsClock = clockToo && this.#options.clocksAlwaysRun !== true;
    this.host(node).pause(stopsClock);
    this.act('fault', node, stopsClock ? 'suspended, its clock stands still' : 'pause');
  }

  resume(node: NodeId): void {
    if (this.host(node).state !== 'paused') return;
    this.host(node).resume();
    this.act('mend', node, 'goes on');
  }

  /** Asks a process to shut down gracefully. */
  stop(node: NodeId): void {
    this.act('fault', node, 'asked to stop');
    this.host(node).stop();
  }

  setDiskTrouble(node: NodeId, trouble: DiskTrouble | undefined): void {
    const { disk } = this.host(node);
    if (disk.trouble === trouble) return;
    const text = { error: 'every write to its disk fails', full: 'its disk is full', hung: 'its disk hangs' };
    this.act(trouble ? 'fault' : 'mend', node, trouble ? text[trouble] : 'its disk works again');
    disk.trouble = trouble;
  }

  // ---- network ----

  /**
   * Silently blocks traffic between groups. `frames`: messages sent meanwhile are lost, or arrive after the partition
   * heals, as with TCP.
   */
  partition(groups: readonly (readonly NodeId[])[], frames: 'lost' | 'held' = 'lost'): Cut {
    for (const node of groups.flat()) this.host(node);
    const cut = this.network.cut(between(groups, this.nodes), frames === 'held');
    this.act('fault', 'world', `partition ${groups.map((group) => group.join(' ')).join(' | ')}, frames ${frames}`);
    return cut;
  }

  /** Silently blocks one direction. */
  cut(from: NodeId, to: NodeId): Cut {
    const cut = this.network.cut([[from, to]]);
    this.act('fault', 'world', `cut from ${from} to ${to}`);
    return cut;
  }

  /** Loses all messages in these directions until `heal`, though the connections stay open. */
  drop(directions: Cut, text: string): void {
    this.network.drop(directions);
    this.act('fault', 'world', text);
  }

  mend(cut: Cut): void {
    this.network.mend(cut);
    this.act('mend', 'world', `mended: ${[...new Set(cut.map(([from]) => from))].join(', ')} reach the others again`);
  }

  heal(): void {
    this.network.heal();
    this.act('mend', 'world', 'all cuts heal');
  }

  // ---- users ----

  /** Sends an operation to a node, as its HTTP API would. The outcome is set as time goes on. */
  request(
    node: NodeId,
    operation: Operation,
    done?: (asked: Asked) => void,
    trace = this.#options.traceContext,
    requester?: string,
  ): Asked {
    const id = `q${++this.#requestCount}`;
    const openRequest: Asked = {
      id,
      node,
      operation,
      askedMs: this.nowMs,
      state: 'waiting',
      answeredMs: 0,
      outcome: undefined,
      done,
    };
    const host = this.host(node);
    for (const callback of this.#observers.asked) callback(node, id, operation, requester);
    if (host.state === 'off') this.#end(openRequest, 'lost');
    else {
      this.#openRequests.set(id, openRequest);
      host.request(id, operation, trace, requester);
    }
    return openRequest;
  }

  /** Number of requests that a node has accepted and not answered yet. */
  get openRequests(): number {
    return this.#openRequests.size;
  }

  /** Agent instances on all machines that are on. */
  instances(): { node: NodeId; agent: string; epoch: number; task: string | undefined }[] {
    const on = (node: NodeId) => this.host(node).runner?.instances() ?? [];
    return this.nodes.flatMap((node) => on(node).map((instance) => ({ node, ...instance })));
  }

  #start(host: Host, fresh: boolean): void {
    host.start();
    for (const started of this.#observers.started) started(host.id, fresh);
  }

  #lose(node: NodeId): void {
    for (const ended of this.#observers.ended) ended(node);
    for (const [id, asked] of this.#openRequests) {
      if (asked.node !== node) continue;
      this.#openRequests.delete(id);
      this.#end(asked, 'lost');
    }
  }

  #end(asked: Asked, state: 'answered' | 'lost'): void {
    asked.state = state;
    asked.answeredMs = this.nowMs;
    const { done } = asked;
    if (done !== undefined) this.timeline.after(0, () => done(asked));
  }

  #reply(node: NodeId, { request, outcome }: EffectOf<'reply'>): void {
    const openRequest = this.#openRequests.get(request);
    if (openRequest?.node !== node)
      throw new Violation('anytime-one-answer', `${node} answered ${request}, which waits for none`);
    this.#openRequests.delete(request);
    openRequest.outcome = outcome;
    for (const answered of this.#observers.answered) answered(node, request, openRequest.operation, outcome);
    this.#end(openRequest, 'answered');
  }

  #report(node: NodeId, report: Report): void {
    if (report.kind === 'clusterFounded') this.#isFounded = true;
    const reports = this.reports.get(node);
    reports?.push(report);
    if (reports !== undefined && reports.length > reportsMax) reports.splice(0, reportsMax / 2);
    for (const reported of this.#observers.reported) reported(node, report);
  }

  #listen(): HostEvents {
    const observers = this.#observers;
    return {
      happened: (node, event) => {
        for (const happened of observers.happened) happened(node, event);
      },
      decided: (node, effect) => observers.decided.forEach((decided) => decided(node, effect)),
      queued: (node, effect) => {
        for (const queued of observers.queued) queued(node, effect);
      },
      began: (node, agent, task) => observers.began.forEach((began) => began(node, agent, task)),
      did: (node, effect) => {
        for (const did of observers.did) did(node, effect);
        if (effect.type === 'reply') this.#reply(node, effect);
        if (effect.type === 'report') this.#report(node, effect.report);
      },
      sent: (node, cluster, message, to) => {
        for (const sent of observers.sent) sent(node, cluster, message, to);
      },
      durable: (node, writes) => {
        const read = (key: string): Uint8Array | undefined => this.host(node).disk.read(key);
        for (const change of this.host(node).disk.replicaChanges)
          for (const replicaChanged of observers.replicaChanged) replicaChanged(node, change);
        for (const durable of observers.durable) durable(node, writes, read);
      },
      exited: (node, why, code, reason) => {
        this.exits.push({ node, why, code, reason });
        this.act('fault', node, `ended with code ${code}: ${reason}`);
        this.#lose(node);
        if (why === 'diskDamaged' && this.#options.rejoins === true) this.#quarantine(node);
      },
    };
  }
}
