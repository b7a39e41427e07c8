import { effect, signal } from '@preact/signals';
import { pause } from '../../sdk/client/connection.ts';
import { ConclaveError } from '../../sdk/client/errors.ts';
import { address } from './address.ts';
import { AgentList, agents } from './agents.ts';
import type { ClusterEvent } from './answers.ts';
import { type Caller, caller } from './caller.ts';
import { lost } from './connection.ts';
import { deadLetters, refreshDeadLetters } from './dead-letters.ts';
import { addEvents, followEvents, forgetEvents, loadEvents, silenceOf } from './events.ts';
import { loadNodesHere, loadReadiness, nodes, notReady, refreshNodes, self } from './nodes.ts';
import { Refresher } from './refresher.ts';
import { request } from './request.ts';
import { home, isAboutSites, refreshSites, sites } from './sites.ts';
import { logOut, token } from './token.ts';

/** The stream of events has a comment every second. */
const silenceMsMax = 4_000;
const noAnswer = 'The node does not answer.';
const reconnectMsMin = 500;
const reconnectMsMax = 5_000;
/** Events are drawn in batches, at most this often. */
const batchMs = 250;
const nodeCount = (): number => nodes.peek()?.length ?? 0;
/** Load and health change without an event, so they are polled: the more nodes, the more rarely. */
const loadPollMs = (): number => Math.max(10_000, nodeCount() * 30);

/** Log index up to which the page has all events. It outlasts a pause, so that the view Time has no gap. */
let eventsUpTo: number | undefined;
/** When the node last sent something. */
let answeredMs = Date.now();

/**
 * Keeps the page's copy of the cluster current until `stop`.
 *
 * An event only marks agents as outdated, and the page asks for those again. Applying events here would be a second
 * state machine that has to agree with every release. So an event that changes an agent has to name it as `agent` or
 * `agents` in its details, or name its node.
 */
class Watch {
  readonly #stop: AbortSignal;
  readonly #list = new AgentList();
  readonly #arrived: ClusterEvent[] = [];
  readonly #events: Refresher;
  readonly #nodes: Refresher;
  readonly #agents: Refresher;
  readonly #deadLetters: Refresher;
  readonly #sites: Refresher;
  #silenceTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(stop: AbortSignal) {
    this.#stop = stop;
    this.#events = new Refresher({ refresh: async () => this.#showEvents(), pauseMs: () => batchMs }, stop);
    this.#nodes = new Refresher({ refresh: refreshNodes, pauseMs: () => Math.max(500, nodeCount() * 3) }, stop);
    this.#agents = new Refresher({ refresh: () => this.#list.refresh(stop), pauseMs: () => 500 }, stop);
    this.#deadLetters = new Refresher({ refresh: refreshDeadLetters, pauseMs: () => 2_000 }, stop);
    this.#sites = new Refresher({ refresh: refreshSites, pauseMs: () => 1_000 }, stop);
  }

  async run(): Promise<void> {
    void this.#pollLoad();
    this.#awaitAnswer();
    let waitMs = reconnectMsMin;
    while (!this.#stop.aborted) {
      const reason = await this.#connect().then(
        () => 'The node closed the connection.',
        (error: unknown) => (error instanceof ConclaveError ? error.message : noAnswer),
      );
      if (this.#stop.aborted) return;
      waitMs = lost.peek() === undefined ? reconnectMsMin : Math.min(waitMs * 2, reconnectMsMax);
      lost.value = { sinceMs: answeredMs, reason };
      await pause(waitMs);
    }
  }

  async #connect(): Promise<void> {
    const stop = this.#stop;
    const [index] = await Promise.all([loadNodesHere(stop), loadCaller(stop), loadReadiness(stop)]);
    // The node may have restarted or forgotten events meanwhile, so each connection begins with the whole list.
    this.#list.outdateAll();
    eventsUpTo ??= index;
    await followEvents(eventsUpTo, stop, {
      onOpen: () => {
        this.#agents.want();
        this.#nodes.want();
        this.#sites.want();
        loadEvents('warn', stop)
          .then(() => this.#deadLetters.want())
          .catch(() => undefined);
      },
      onBytes: () => this.#onAnswer(),
      onEvent: (event) => this.#onEvent(event),
    });
  }

  /** A paused node keeps its connections open, so only its silence tells. The stream goes on when the node does. */
  #awaitAnswer(): void {
    clearTimeout(this.#silenceTimer);
    this.#silenceTimer = setTimeout(() => {
      if (!this.#stop.aborted) lost.value ??= { sinceMs: answeredMs, reason: noAnswer };
    }, silenceMsMax);
  }

  #onAnswer(): void {
    const { sinceMs } = lost.peek() ?? {};
    answeredMs = Date.now();
    lost.value = undefined;
    this.#awaitAnswer();
    if (sinceMs !== undefined && agents.peek() !== undefined) this.#onEvent(silenceOf(self.peek(), sinceMs));
  }

  #onEvent(event: ClusterEvent): void {
    this.#arrived.push(event);
    this.#events.want();
    if (this.#list.note(event)) this.#agents.want();
    if (isAboutSites(event)) this.#sites.want();
    // The numbers of agents on the nodes come from the list of agents; only a drain's progress follows their events.
    const isAboutAgent = 'agent' in event.details;
    if (!isAboutAgent || nodes.peek()?.some(({ drain }) => drain?.done === false)) this.#nodes.want();
  }

  #showEvents(): void {
    const batch = this.#arrived.splice(0);
    addEvents(batch);
    eventsUpTo = batch.reduce((upTo, { index }) => Math.max(upTo, index), eventsUpTo ?? 0);
    if (batch.some(({ kind }) => kind === 'taskSetAside')) this.#deadLetters.want();
  }

  async #pollLoad(): Promise<void> {
    while (!this.#stop.aborted) {
      await pause(loadPollMs());
      // No event tells that a suspected node answers again.
      const isAnySuspected = nodes.peek()?.some(({ membership, reachable }) => membership === 'alive' && !reachable);
      const isShown = address.peek().view === 'cluster' || notReady.peek() !== undefined || isAnySuspected;
      if (isShown && lost.peek() === undefined) {
        this.#nodes.want();
        this.#deadLetters.want();
      }
      if (address.peek().view === 'sites' && lost.peek() === undefined) this.#sites.want();
    }
  }
}

async function loadCaller(stop: AbortSignal): Promise<void> {
  const { role, ...answer } = await request<Omit<Caller, 'role'> & { role: Caller['role'] | null }>('/token', {
    signal: stop,
  });
  if (role === null) return logOut('The token has no role, and the page needs at least the role read.');
  const scope = answer.agent ?? answer.type;
  if (scope === null) caller.value = { ...answer, role };
  else logOut(`The token is valid only for "${scope}", and the page needs one for the whole cluster.`);
}

/** Watches the cluster while the page has a token and is visible: a hidden tab costs the node nothing. */
export function watchCluster(): void {
  const isVisible = signal(!document.hidden);
  document.addEventListener('visibilitychange', () => {
    isVisible.value = !document.hidden;
  });
  // The next token may be one of another cluster at the same address.
  token.subscribe(forgetCluster);
  effect(() => {
    if (token.value === undefined || !isVisible.value) return undefined;
    const stop = new AbortController();
    void new Watch(stop.signal).run();
    return () => stop.abort();
  });
}

function forgetCluster(): void {
  for (const each of [caller, nodes, notReady, agents, lost, sites, home]) each.value = undefined;
  deadLetters.value = [];
  eventsUpTo = undefined;
  forgetEvents();
}
