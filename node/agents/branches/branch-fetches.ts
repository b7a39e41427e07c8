import type { Outbox } from '../../kernel/interface/outbox.ts';
import type { WindowContext } from '../../kernel/wire/flow-control.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';

type Fetch = MessageOf<'branchFetch'>;
type Copy = MessageOf<'branchCopy'>;

/** Receives the copy that a node sends. */
type Take = (from: NodeId, copy: Copy) => void;

interface FetchContext extends WindowContext {
  readonly out: Pick<Outbox, 'sendUrgent'>;
}

/** A node from which copies are requested. */
interface Source {
  /** The requests that were sent and are not answered. */
  open: Set<string>;
  /** The requests that are still to be sent, oldest first. */
  waiting: Map<string, Fetch>;
  /** Number of requests that may be open. */
  windowSize: number;
  /** Since when the next copy is expected. */
  sinceMs: number;
  /** Time without any copy after which the requests count as lost, ms. */
  timeoutMs: number;
}

/** The most open requests to one node. The size of a copy is known only when it arrives. */
const openMax = 16;
/** The bytes that the open requests to one node are expected to bring, as a multiple of `stepWindowBytes`. */
const openWindows = 4;
/** The wait for the first two copies, which may be large, as a multiple of `holderRetryMs`. */
const firstTimeoutFactor = 2;
/** The longest wait for an answer about a large state, as a multiple of `holderRetryMs`. */
export const timeoutFactorMax = 16;

/**
 * The branches and states that this node has requested from others. A copy goes to the part that requested it. The last
 * request for a branch counts, so there are never more than two for each branch.
 *
 * Copies are whole states, and share their connection with heartbeats. So a node gets few requests at a time, and none
 * is repeated while its copies arrive.
 */
export class BranchFetches {
  readonly #context: FetchContext;
  readonly #requests = new Map<string, { node: NodeId; take: Take }>();
  readonly #sources = new Map<NodeId, Source>();

  constructor(context: FetchContext) {
    this.#context = context;
  }

  /** Number of requests that are remembered. */
  get size(): number {
    return this.#requests.size;
  }

  request(node: NodeId, wanted: Fetch, take: Take): void {
    const { nowMs, settings } = this.#context;
    const key = keyOf(wanted);
    this.#forget(key);
    this.#requests.set(key, { node, take });
    const source: Source = this.#sources.get(node) ?? {
      open: new Set(),
      waiting: new Map(),
      windowSize: 2,
      sinceMs: nowMs,
      timeoutMs: firstTimeoutFactor * settings.holderRetryMs,
    };
    this.#sources.set(node, source);
    if (!source.open.has(key)) source.waiting.set(key, wanted);
    this.#send(node, source);
  }

  /** The node from which a copy of the branch is still expected; undefined once the requests are answered or lost. */
  awaitedFrom(agent: string, branch: string): NodeId | undefined {
    for (const key of keysOf(agent, branch)) {
      const node = this.#requests.get(key)?.node ?? '';
      const source = this.#sources.get(node);
      if (source?.open.has(key) || source?.waiting.has(key)) return node;
    }
    return undefined;
  }

  #send(node: NodeId, source: Source): void {
    for (const [key, body] of source.waiting) {
      if (source.open.size >= source.windowSize) return;
      if (source.open.size === 0) source.sinceMs = this.#context.nowMs;
      source.waiting.delete(key);
      source.open.add(key);
      this.#context.out.sendUrgent(node, { type: 'branchFetch', body });
    }
  }

  onCopy(from: NodeId, copy: Copy): void {
    const { nowMs, settings } = this.#context;
    const key = keyOf(copy);
    const source = this.#sources.get(from);
    if (source !== undefined) {
      const bytes = (copy.checkpoint?.state ?? copy.record?.baseState)?.byteLength ?? 0;
      const fitting = Math.ceil((openWindows * settings.stepWindowBytes) / (bytes + 1));
      source.windowSize = Math.min(source.windowSize + 1, fitting, openMax);
      // The timeout shrinks slowly, since a small copy says little about the time that the next one needs.
      this.#waitAgain(source, Math.max(3 * (nowMs - source.sinceMs), 0.75 * source.timeoutMs));
      source.open.delete(key);
      source.waiting.delete(key);
      this.#send(from, source);
    }
    this.#requests.get(key)?.take(from, copy);
  }

  #waitAgain(source: Source, timeoutMs: number): void {
    const { nowMs, settings } = this.#context;
    source.sinceMs = nowMs;
    source.timeoutMs = Math.min(Math.max(timeoutMs, settings.holderRetryMs), timeoutFactorMax * settings.holderRetryMs);
  }

  /**
   * Silence without a connection says nothing about a node's bandwidth, so the timeout is reset. Open requests are not
   * given up at once: in a large cluster they may have waited for this connection.
   */
  onConnected(node: NodeId): void {
    const source = this.#sources.get(node);
    if (source === undefined) return;
    source.timeoutMs = Math.min(source.timeoutMs, firstTimeoutFactor * this.#context.settings.holderRetryMs);
  }

  /** Gives up all requests to a silent node, so that the callers can ask another one. A late copy is still accepted. */
  tick(): void {
    const { nowMs, settings } = this.#context;
    for (const [node, source] of this.#sources) {
      const silentMs = nowMs - source.sinceMs;
      if (source.open.size > 0 && silentMs >= source.timeoutMs) {
        source.open.clear();
        source.waiting.clear();
        source.windowSize = 1;
        this.#waitAgain(source, 2 * source.timeoutMs);
      } else if (silentMs >= timeoutFactorMax * settings.holderRetryMs) this.#sources.delete(node);
    }
  }

  /** Forgets the requests for a branch, so that the states which their callbacks hold can be freed. */
  forget(agent: string, branch: string): void {
    for (const key of keysOf(agent, branch)) this.#forget(key);
  }

  /** Forgets all requests: the parts that made them have ended, or repeat them. */
  clear(): void {
    for (const key of this.#requests.keys()) this.#forget(key);
  }

  /** A request that was sent still counts against the limit, since its answer uses the bandwidth anyway. */
  #forget(key: string): void {
    this.#sources.get(this.#requests.get(key)?.node ?? '')?.waiting.delete(key);
    this.#requests.delete(key);
  }
}

const keyOf = ({ agent, branch, base }: Fetch): string => `${agent} ${branch} ${base}`;

const keysOf = (agent: string, branch: string): string[] => [true, false].map((base) => keyOf({ agent, branch, base }));
