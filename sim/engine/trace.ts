import type { Effect, EffectOf, EffectType, Write } from '../../node/kernel/interface/effect.ts';
import type { Event, EventOf, EventType } from '../../node/kernel/interface/event.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';

/** An event, an effect, or an action of the world. */
export type Mark = '<-' | '->' | '**';

/** A step as text, with its virtual time. */
export interface Line {
  atMs: number;
  text: string;
}

/** Lines kept per node. */
const linesMax = 256;

/**
 * The last steps of one node, to be printed after a failure. They are kept in ring buffers, one for each field: every step
 * of a world writes here, and an object for each would miss the processor's cache.
 */
class RecentLines {
  readonly #node: NodeId;
  readonly #steps = new Float64Array(linesMax);
  readonly #timesMs = new Float64Array(linesMax);
  readonly #marks = new Array<Mark>(linesMax).fill('**');
  readonly #subjects = new Array<unknown>(linesMax).fill('');
  #count = 0;

  constructor(node: NodeId) {
    this.#node = node;
  }

  add(step: number, atMs: number, mark: Mark, what: unknown): void {
    const slot = this.#count++ % linesMax;
    this.#steps[slot] = step;
    this.#timesMs[slot] = atMs;
    this.#marks[slot] = mark;
    this.#subjects[slot] = what;
  }

  /** Returns up to `count` lines, oldest first. */
  last(count: number): Line[] {
    const length = Math.min(count, linesMax, this.#count);
    return Array.from({ length }, (_, at) => this.#lineIn((this.#count - length + at) % linesMax));
  }

  /** Returns the line of a step, if it is still kept. */
  find(step: number): Line | undefined {
    const slot = this.#steps.subarray(0, this.#count).indexOf(step);
    return slot < 0 ? undefined : this.#lineIn(slot);
  }

  #lineIn(slot: number): Line {
    const text = `${this.#node} ${this.#marks[slot]} ${show(this.#subjects[slot])}`;
    return { atMs: this.#timesMs[slot] as number, text };
  }
}

function show(what: unknown): string {
  if (typeof what === 'string') return what;
  const { type, ...rest } = what as { type: string };
  return `${type} ${JSON.stringify(rest, (_name, value) => (value instanceof Uint8Array ? showBytes(value) : value))}`;
}

function showBytes(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes.subarray(0, 60));
  return /^[\x20-\x7e]*$/.test(text) ? text : `${bytes.byteLength} bytes`;
}

const lineLengthMax = 260;

type Mixers<T extends string, V> = { [K in T]: (value: Extract<V, { type: K }>, frame: number) => void };

/** A type of event or effect: the hash of its name, and the function that hashes its fields. */
interface TracedType<V> {
  word: number;
  mix(value: V, frame: number): void;
}

interface TracedNode {
  node: NodeId;
  /** Hash of its id. */
  word: number;
  lines: RecentLines;
}

const typesOf = (mixers: Record<string, TracedType<never>['mix']>): ReadonlyMap<string, TracedType<never>> =>
  new Map(Object.entries(mixers).map(([type, mix]) => [type, { word: hashText(type), mix }]));

/**
 * Record of everything that happened in a world: a rolling hash (two runs of a seed must have the same one) and the
 * last lines of each node for people. A message is hashed once, when it is sent; the receiver's event is identified by
 * that hash.
 */
export class Trace {
  #high = 0x811c9dc5;
  #low = 0x01000193;
  readonly #nodes = new Map<NodeId, TracedNode>();
  /** Most steps are of the same node as the one before. */
  #lastNode: TracedNode | undefined;
  readonly #words = new Map<string, number>();
  #steps = 0;
  /** Number of faults so far, in all worlds that share this trace. */
  faultCount = 0;
  /** Called with the number of each step and the hash after it, to compare two runs. */
  onStep: ((step: number, hash: number) => void) | undefined;

  /** Number of recorded steps. */
  get count(): number {
    return this.#steps;
  }

  /** The hash so far, 16 hex digits. */
  hash(): string {
    return [this.#high, this.#low].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  }

  /** Records an event. `frame`: hash of the message that the event came in, if another node sent it. */
  event(atMs: number, node: NodeId, event: Event, frame = 0): void {
    this.#begin(atMs, node, '<-', event);
    const { word, mix } = this.#eventTypes.get(event.type) as TracedType<Event>;
    this.#mixWord(word);
    mix(event, frame);
    this.#end();
  }

  /** Records an effect. `frame`: hash of the bytes that the effect sent, if any. */
  effect(atMs: number, node: NodeId, effect: Effect, frame = 0): void {
    this.#begin(atMs, node, '->', effect);
    const { word, mix } = this.#effectTypes.get(effect.type) as TracedType<Effect>;
    this.#mixWord(word);
    mix(effect, frame);
    this.#end();
  }

  /** Records a fault or another action of the world on a node, such as a crash, a pause or a partition. */
  fault(atMs: number, node: NodeId, what: string): void {
    this.#begin(atMs, node, '**', what);
    this.#mixText(what);
    this.#end();
  }

  /** Returns the last lines of a node, oldest first. */
  last(node: NodeId, count: number): string[] {
    const lines = this.#nodes.get(node)?.lines.last(count) ?? [];
    return lines.map(({ atMs, text }) => `${atMs.toFixed(3)} ${text}`.slice(0, lineLengthMax));
  }

  /** Returns the line of a step, if it is still kept. */
  lineAt(step: number): string | undefined {
    for (const { lines } of this.#nodes.values()) {
      const line = lines.find(step);
      if (line !== undefined) return `${line.atMs.toFixed(3)} ms ${line.text}`;
    }
    return undefined;
  }

  readonly #ofEvent: Mixers<EventType, Event> = {
    wake: () => {},
    connected: ({ node }) => this.#mixWord(this.#wordOf(node)),
    disconnected: ({ node }) => this.#mixWord(this.#wordOf(node)),
    dialFailed: ({ address }) => this.#mixWord(this.#wordOf(address)),
    message: ({ from }, frame) => this.#mixFrame(from, frame),
    gossip: ({ from }, frame) => this.#mixFrame(from, frame),
    rowsWritten: ({ tables }) => this.#mixWord(tables.length),
    persisted: ({ id }) => this.#mixWord(id),
    request: ({ request, operation }) => {
      this.#mixText(request);
      this.#mixWord(this.#wordOf(operation.type));
      if ('agent' in operation) this.#mixText(operation.agent);
      if ('payload' in operation) this.#mixWord(hashBytes(operation.payload));
    },
    load: ({ sample }) => this.#mixNumber(sample.cpu),
    stop: () => {},
    keysKept: ({ ring }) => this.#mixWord(ring.index),
    stateChunk: (event) => this.#mixInstance(event, event.bytes),
    storeCall: (event) => this.#mixInstance(event, event.call),
    agentStarted: (event) => this.#mixInstance(event, event.state),
    taskRan: (event: EventOf<'taskRan'>) => {
      this.#mixText(event.task);
      this.#mixWord(hashBytes(event.value));
      const { state } = event;
      const isWhole = state === undefined || state instanceof Uint8Array;
      if (!isWhole) this.#mixNumber(state.offset);
      this.#mixInstance(event, isWhole ? state : state.inserted);
    },
    tasksReturned: (event) => {
      for (const task of event.tasks) this.#mixText(task);
      this.#mixInstance(event, undefined);
    },
    taskProgress: (event) => {
      this.#mixText(event.task);
      this.#mixInstance(event, event.value);
    },
    agentPrepared: ({ agent, migration, reason }) => {
      this.#mixMove(agent, migration);
      this.#mixText(reason);
    },
    agentPrinted: ({ line }) => this.#mixText(line),
    agentFailed: (event) => {
      this.#mixInstance(event, undefined);
      this.#mixText(event.reason);
    },
    seen: ({ report }) => this.#mixText(report.text),
    networksAllowed: ({ networks }) => this.#mixText(networks.join()),
    linkOpened: ({ link }) => this.#mixText(link),
    linkAccepted: ({ link }) => this.#mixText(link),
    linkFrame: ({ bytes }) => this.#mixWord(hashBytes(bytes)),
    linkClosed: ({ link }) => this.#mixText(link),
    agentQueried: ({ answer }) => this.#mixWord(hashBytes(answer)),
    callServed: ({ request }) => this.#mixText(request),
    registrantProbed: ({ registrant, failure }) => this.#mixText(`${registrant} ${failure?.reason ?? ''}`),
  };

  readonly #ofEffect: Mixers<EffectType, Effect> = {
    persist: ({ id, writes }) => {
      this.#mixWord(id);
      for (const write of writes) this.#mixWrite(write);
    },
    writeRows: ({ writes }) => {
      for (const { table, position } of writes) this.#mixWord(this.#wordOf(table) ^ (position?.checksum ?? 0));
    },
    send: ({ to }, frame) => this.#mixFrame(to, frame),
    sendBeside: ({ to }) => this.#mixWord(this.#wordOf(to)),
    publish: ({ topic }, frame) => this.#mixFrame(topic, frame),
    dial: ({ node }) => this.#mixWord(this.#wordOf(node)),
    dialAddress: ({ address }) => this.#mixWord(this.#wordOf(address)),
    hangUp: ({ node }) => this.#mixWord(this.#wordOf(node)),
    shutOut: ({ node }) => this.#mixWord(this.#wordOf(node)),
    startAgent: (effect) => this.#mixInstance(effect, effect.state),
    stopAgent: (effect) => this.#mixInstance(effect, undefined),
    renewAgent: (effect) => this.#mixInstance(effect, undefined),
    prepareAgent: ({ agent, migration }) => this.#mixMove(agent, migration),
    releaseAgent: ({ agent, migration }) => this.#mixMove(agent, migration),
    keepKeys: ({ ring }) => this.#mixWord(ring.index),
    keepThreads: ({ threads }) => this.#mixWord(threads),
    dialHome: ({ link }) => this.#mixText(link),
    sendFrame: ({ bytes }) => this.#mixWord(hashBytes(bytes)),
    closeLink: ({ link }) => this.#mixText(link),
    queryAgent: ({ request }) => this.#mixText(request),
    serveCall: ({ request }) => this.#mixText(request),
    probeRegistrant: ({ registrant }) => this.#mixWord(registrant.since),
    runTask: (effect: EffectOf<'runTask'>) => {
      this.#mixText(effect.task);
      this.#mixInstance(effect, effect.payload);
    },
    storeAnswer: (effect) => this.#mixInstance(effect, effect.answer),
    recallTasks: (effect) => this.#mixInstance(effect, undefined),
    cancelTask: (effect) => {
      this.#mixText(effect.task);
      this.#mixInstance(effect, undefined);
    },
    progress: ({ request, number, value }) => {
      this.#mixText(request);
      this.#mixWord(number);
      this.#mixWord(hashBytes(value));
    },
    reply: ({ request, outcome }) => {
      this.#mixText(request);
      this.#mixText(outcome.ok ? 'ok' : outcome.error.code);
    },
    report: ({ report }) => {
      this.#mixWord(report.index);
      this.#mixText(report.text);
    },
    startSpan: ({ span }) => this.#mixWord(span),
    endSpan: ({ span }) => this.#mixWord(span),
    wakeAt: ({ atMs }) => this.#mixNumber(atMs),
    exit: ({ code, reason }) => {
      this.#mixWord(code);
      this.#mixText(reason);
    },
  };

  readonly #eventTypes = typesOf(this.#ofEvent);
  readonly #effectTypes = typesOf(this.#ofEffect);

  #begin(atMs: number, node: NodeId, mark: Mark, what: unknown): void {
    this.#steps += 1;
    if (this.#lastNode?.node !== node) this.#lastNode = this.#nodes.get(node) ?? this.#addNode(node);
    const { word, lines } = this.#lastNode;
    this.#mixNumber(atMs);
    this.#mixWord(word);
    this.#mixWord(mark.charCodeAt(0));
    lines.add(this.#steps, atMs, mark, what);
  }

  #addNode(node: NodeId): TracedNode {
    const traced = { node, word: hashText(node), lines: new RecentLines(node) };
    this.#nodes.set(node, traced);
    return traced;
  }

  #end(): void {
    this.onStep?.(this.#steps, this.#low);
  }

  #mixMove(agent: string, migration: number): void {
    this.#mixText(agent);
    this.#mixWord(migration);
  }

  #mixInstance({ agent, epoch }: { agent: string; epoch: number }, bytes: Uint8Array | undefined): void {
    this.#mixText(agent);
    this.#mixWord(epoch);
    if (bytes !== undefined) this.#mixWord(hashBytes(bytes));
  }

  #mixWrite({ key, value }: Write): void {
    this.#mixText(key);
    this.#mixWord(value === undefined ? 1 : hashBytes(value));
  }

  #mixFrame(peer: string, frame: number): void {
    this.#mixWord(this.#wordOf(peer));
    this.#mixWord(frame);
  }

  #mixText(text: string): void {
    this.#mixWord(hashText(text));
  }

  /** Mixes in all 64 bits of a number: virtual times are not integers. */
  #mixNumber(number: number): void {
    doubles[0] = number;
    this.#mixWord(words[0] as number);
    this.#mixWord(words[1] as number);
  }

  /** Two FNV-1a lanes that also feed each other. */
  #mixWord(word: number): void {
    this.#high = Math.imul(this.#high ^ word, 0x01000193);
    this.#low = Math.imul(this.#low ^ word ^ (this.#high >>> 15), 0x85ebca6b);
  }

  /** Cached hash of a recurring text. There are only as many as nodes, addresses and types. */
  #wordOf(text: string): number {
    let word = this.#words.get(text);
    if (word === undefined) this.#words.set(text, (word = hashText(text)));
    return word;
  }
}

const doubles = new Float64Array(1);
const words = new Int32Array(doubles.buffer);

function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return Math.imul(hash ^ text.length, 0x85ebca6b);
}

/** Hash of bytes, four at a time, 32 bits. */
export function hashBytes(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  const { length } = bytes;
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    const word =
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24);
    hash = Math.imul(hash ^ word, 0x01000193);
    hash ^= hash >>> 15;
  }
  for (; at < length; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return Math.imul(hash ^ length, 0x85ebca6b);
}
