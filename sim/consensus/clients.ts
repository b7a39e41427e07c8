import type { Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../node/kernel/model/errors.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { briefText } from '../../node/kernel/wire/pools.ts';
import { fromBytes, toJson } from '../../node/lib/text.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';
import type { AcknowledgedCommands } from './acknowledged-commands.ts';
import type { LogCommand } from './machine.ts';
import { targets } from './node.ts';

export interface ClientSettings {
  clients: number;
  /** Time between the answer to one command and the next command, in ms. */
  thinkMsMin: number;
  thinkMsMax: number;
  /** Time before a command is sent again, possibly to another node, in ms. */
  retryMsMin: number;
  retryMsMax: number;
  /** Time after which a client gives up on a node that does not answer, in ms. */
  requestTimeoutMs: number;
  /** Probability that a client reads before its next command. */
  readChance: number;
  /** Number of clients that only read. Each stays at the same node as long as that node answers. */
  readers: number;
  /**
   * Whether the first reader asks any node each time. Only such a client reaches a new leader while the lease of a
   * former one may still run: the others wait longer than that for their answers.
   */
  hasRoamingReader: boolean;
  /** Maximum number of requests that a client has under way. Above 1 it sends them in bursts, without waiting. */
  underWayMax: number;
}

const defaultClients: ClientSettings = {
  clients: 4,
  thinkMsMin: 10,
  thinkMsMax: 70,
  retryMsMin: 10,
  retryMsMax: 100,
  requestTimeoutMs: 2_000,
  readChance: 0.4,
  readers: 2,
  hasRoamingReader: false,
  underWayMax: 1,
};

/** After a burst a client rests as after this many requests, if there were more. */
const restsMax = 8;

/** A client's session with the cluster. */
interface Session {
  name: string;
  /** Serial of the last command. */
  serial: number;
  /** Serials of the commands whose outcome the client does not know. */
  open: Set<number>;
}

interface Client {
  name: string;
  isReader: boolean;
  isRoaming: boolean;
  random: Random;
  /** Number of requests whose outcome the client knows. */
  done: number;
  /** Number of commands that the client began. */
  begun: number;
  /** The session in which the commands are numbered; undefined before the first one, and after the last one expired. */
  session: Session | undefined;
  isOpening: boolean;
  underWay: number;
  /** The node that the client believes to be the leader. */
  leader: NodeId | undefined;
}

/** A request to the cluster. `end` gets the answer, or undefined when the session has expired. */
interface Question {
  target: string;
  /** Number of attempts so far, and of those that nobody answered in time. */
  attempts: number;
  timeouts: number;
  /** Whether any attempt has ended the request. */
  isAnswered?: boolean;
  /** The last leader that a node named. */
  hint?: { from: NodeId; leader: NodeId };
  /** Nodes that named a leader which then did not answer in time. */
  misleading?: readonly NodeId[];
  payload(attempt: number): Uint8Array;
  onOutcome(outcome: Outcome, node: NodeId, attempt: number): void;
  end(value: number | undefined): void;
}

/**
 * Clients that put commands into the log, and read from time to time. Each command is repeated in its session, under its
 * serial, until one attempt is acknowledged.
 */
export class Clients {
  readonly #world: World;
  readonly #commands: AcknowledgedCommands;
  readonly #settings: ClientSettings;
  readonly #clients: readonly Client[];
  #isStopping = false;
  #burstCommands = 0;
  /** Nodes that clients try when they know no leader; all nodes when undefined. */
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, commands: AcknowledgedCommands, settings: Partial<ClientSettings> = {}) {
    this.#world = world;
    this.#commands = commands;
    this.#settings = { ...defaultClients, ...settings };
    const random = world.random.fork('clients');
    const { clients, readers, hasRoamingReader } = this.#settings;
    this.#clients = Array.from({ length: clients + readers }, (_, i) => {
      const isReader = i >= clients;
      const name = isReader ? `reader-${i + 1 - clients}` : `client-${i + 1}`;
      return {
        name,
        isReader,
        isRoaming: hasRoamingReader && i === clients,
        random: random.fork(name),
        done: 0,
        begun: 0,
        session: undefined,
        isOpening: false,
        underWay: 0,
        leader: undefined,
      };
    });
  }

  /** Number of requests of each client whose outcome it knows. */
  get done(): number[] {
    return this.#clients.map(({ done }) => done);
  }

  /** Whether every request that was begun has its answer. */
  get isDrained(): boolean {
    return this.#clients.every(({ underWay }) => underWay === 0);
  }

  begin(): void {
    for (const client of this.#clients) {
      this.#world.timeline.after(client.random.between(0, this.#settings.thinkMsMax), () => this.#next(client));
    }
  }

  /** Begins no new requests. Those in progress are repeated until they are answered. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Sends commands without an effect to a node, as further clients would that give up after one attempt. */
  burst(node: NodeId, count: number): void {
    const { requestTimeoutMs: ttlMs } = this.#settings;
    for (let sent = 0; sent < count; sent++) {
      const command: LogCommand = { do: 'nothing', serial: ++this.#burstCommands };
      const payload = briefText(toJson(command));
      this.#world.request(node, { type: 'task', agent: targets.log, task: 'burst', payload, ttlMs });
    }
  }

  /** Begins one request, or a burst of them, and plans the next turn. */
  #next(client: Client): void {
    if (this.#isStopping) return;
    const room = this.#settings.underWayMax - client.underWay;
    const burst = room === 1 ? 1 : 1 + client.random.below(room);
    for (let count = 0; count < burst; count++) this.#begin(client);
    // At its limit, the client goes on with the next answer.
    if (client.underWay < this.#settings.underWayMax) this.#rest(client, burst);
  }

  #rest(client: Client, requests = 1): void {
    const { thinkMsMin, thinkMsMax } = this.#settings;
    const restMs = client.random.between(thinkMsMin, thinkMsMax) * Math.min(requests, restsMax);
    this.#world.timeline.after(restMs, () => this.#next(client));
  }

  #begin(client: Client): void {
    client.underWay += 1;
    if (client.isReader || client.isOpening) this.#read(client);
    else if (client.session === undefined) this.#open(client);
    else if (client.random.chance(this.#settings.readChance)) this.#read(client);
    else this.#put(client, client.session);
  }

  /** Opens a session. A repeated request opens a second one, which does no harm. */
  #open(client: Client): void {
    client.isOpening = true;
    const command: LogCommand = { do: 'open', client: client.name };
    this.#attempt(client, {
      target: targets.log,
      attempts: 0,
      timeouts: 0,
      payload: () => briefText(toJson(command)),
      onOutcome: () => {},
      end: (value) => {
        client.isOpening = false;
        client.session = { name: String(value), serial: 0, open: new Set() };
      },
    });
  }

  #put(client: Client, session: Session): void {
    client.begun += 1;
    session.serial += 1;
    const text = `${client.name}/${client.begun}`;
    const { name, serial, open } = session;
    open.add(serial);
    this.#attempt(client, {
      target: targets.log,
      attempts: 0,
      timeouts: 0,
      payload: (attempt) => {
        this.#commands.tried(text, attempt);
        const lowest = Math.min(...open);
        const command: LogCommand = { do: 'put', session: name, serial, lowest, text, attempt };
        return briefText(toJson(command));
      },
      // The checker gets the outcome of every attempt, also after the end of the request.
      onOutcome: (outcome, _node, attempt) => this.#note(text, attempt, outcome),
      end: (value) => {
        open.delete(serial);
        if (value === undefined && client.session === session) client.session = undefined;
      },
    });
  }

  #read(client: Client): void {
    const known: number[] = [];
    this.#attempt(client, {
      target: targets.read,
      attempts: 0,
      timeouts: 0,
      payload: (attempt) => {
        known[attempt] = this.#commands.knownIndex;
        return briefText('');
      },
      onOutcome: (outcome, node, attempt) => {
        if (outcome.ok) this.#commands.read(node, known[attempt] ?? 0, valueOf(outcome));
      },
      end: () => {},
    });
  }

  #attempt(client: Client, question: Question): void {
    if (question.isAnswered) return;
    const node = client.leader ?? client.random.pick(this.#nodesToAsk(question));
    question.attempts += 1;
    const attempt = question.attempts;
    // Repeated too soon, requests to a busy cluster would keep it busy for ever.
    const requestTimeoutMs = this.#settings.requestTimeoutMs * (1 + question.timeouts);
    const payload = question.payload(attempt);
    const task = `${client.name}/${attempt}`;
    let isAttemptOver = false;
    const operation = { type: 'task', agent: question.target, task, payload, ttlMs: requestTimeoutMs } as const;
    this.#world.request(node, operation, ({ outcome }) => {
      if (outcome !== undefined) question.onOutcome(outcome, node, attempt);
      // A final answer counts even if it is late: behind a long backlog, every attempt may time out.
      if (question.isAnswered || (isAttemptOver && !isFinal(outcome))) return;
      isAttemptOver = true;
      this.#onOutcome(client, question, node, outcome);
    });
    this.#world.timeline.after(requestTimeoutMs, () => {
      if (isAttemptOver || question.isAnswered) return;
      isAttemptOver = true;
      question.timeouts += 1;
      const { hint, misleading = [] } = question;
      if (hint?.leader === node) question.misleading = [...misleading, hint.from];
      this.#again(client, question, undefined);
    });
  }

  /** A learner that does not hear the new leader names the former one for ever, so a client then prefers other nodes. */
  #nodesToAsk({ misleading = [] }: Question): readonly NodeId[] {
    const nodes = this.entryNodes ?? this.#world.nodes;
    const others = nodes.filter((node) => !misleading.includes(node));
    return others.length > 0 ? others : nodes;
  }

  #note(text: string, attempt: number, outcome: Outcome): void {
    if (outcome.ok) this.#commands.acknowledged(text, valueOf(outcome));
    else if (refusals.has(outcome.error.code)) this.#commands.refused(text, attempt);
  }

  #onOutcome(client: Client, question: Question, node: NodeId, outcome: Outcome | undefined): void {
    if (!isFinal(outcome)) {
      const hint = outcome?.ok === false ? outcome.error.details['leader'] : undefined;
      const leader = typeof hint === 'string' && hint !== '' ? hint : undefined;
      if (leader !== undefined) question.hint = { from: node, leader };
      return this.#again(client, question, leader);
    }
    question.isAnswered = true;
    client.leader = client.isRoaming ? undefined : node;
    client.done += 1;
    const isAtLimit = client.underWay === this.#settings.underWayMax;
    client.underWay -= 1;
    question.end(outcome?.ok ? valueOf(outcome) : undefined);
    if (isAtLimit) this.#rest(client);
  }

  #again(client: Client, question: Question, leader: NodeId | undefined): void {
    client.leader = leader;
    const { retryMsMin, retryMsMax } = this.#settings;
    // All requests of a client together are retried as often as a single one: else most of a run would be refusals.
    const waitMs = client.random.between(retryMsMin, retryMsMax) * client.underWay;
    this.#world.timeline.after(waitMs, () => this.#attempt(client, question));
  }
}

/** Errors which say that the attempt did not get into the log. */
const refusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['notLeader', 'backlogFull']);

/** Whether an outcome ends its request: the request succeeded, or its session has expired. */
const isFinal = (outcome: Outcome | undefined): boolean =>
  outcome !== undefined && (outcome.ok || outcome.error.code === 'commandInvalid');

function valueOf(outcome: Outcome & { ok: true }): number {
  return Number(fromBytes((outcome.result as Results['task']).value));
}
