import { commandTaskId } from '../../../node/agents/model/task.ts';
import {
  directIdOf,
  homeOf,
  hubLimits,
  type InboxCommand,
  type InboxQuery,
  inboxOf,
  inboxType,
  isInbox,
  operatorsInbox,
  type QueryResults,
  type SentName,
  taskPriorities,
} from '../../../node/features/hub/protocol.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { droppingFrom, type Workload } from '../../harness/workload.ts';
import { slownessOf } from '../../invariants/prompt.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, inOrder, inTurn, type Majority } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { RegistrantProgram } from '../registrants/program.ts';
import { registrantsWorkload } from '../registrants/workload.ts';
import {
  copyIdOf,
  correspondent,
  correspondentName,
  type HubMessage,
  HubMessages,
  hubChecker,
  inboxWith,
  readCorrespondence,
} from './messages.ts';

export interface HubSettings {
  /** Longest pause between two posts of a sender, and between two reads of a container, ms. */
  thinkMsMax: number;
  /** Probability that a client's post is a broadcast; 0 when omitted. */
  broadcastChance?: number;
}

/** The parts of a simulation that the users of the hub need. */
interface Surroundings {
  world: World;
  ledger: Ledger;
}

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable'] as const);
const ttlsMs = [300, 3_000, hubLimits.ttlMsMax, hubLimits.ttlMsMax];
/** Each post is read until it has its answers, and many would make a run slow. */
const messagesMax = 40;
const lookMs = 300;

function drawHub(random: Random): HubSettings | undefined {
  if (!random.chance(0.55)) return undefined;
  const hasBroadcasts = random.fork('broadcasts').chance(0.5);
  return { thinkMsMax: random.pick([800, 2_500]), ...(hasBroadcasts && { broadcastChance: 0.4 }) };
}

/** Clients and an agent that send messages to the registrants, which answer them. Clients do what the API does. */
class Hub implements Participant {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #programs: readonly RegistrantProgram[];
  readonly #settings: HubSettings;
  readonly #isSlow: boolean;
  readonly #random: Random;
  readonly #broadcastRandom: Random;
  readonly #client: RetryingClient;
  readonly #messages: HubMessages;
  /** Messages that their containers leave in the inbox until the faults are over. */
  readonly #ignored = new Set<HubMessage>();
  /** Messages with an answer under way. */
  readonly #answering = new Set<HubMessage>();
  /** The posts of clients for which a container's answer may still come. */
  readonly #posts = new Map<string, SentName>();
  #taskCount = 0;
  #phase: 'posting' | 'emptying' | 'over' = 'posting';
  entryNodes: readonly NodeId[] | undefined;

  /** `isSlow`: whether a step of an inbox may take seconds, so that its queue needs twice the time to empty. */
  constructor(
    { world, ledger }: Surroundings,
    programs: readonly RegistrantProgram[],
    settings: HubSettings,
    isSlow = false,
  ) {
    this.#isSlow = isSlow;
    this.#world = world;
    this.#ledger = ledger;
    this.#programs = programs;
    this.#settings = settings;
    this.#random = world.random.fork('hub');
    this.#broadcastRandom = world.random.fork('hub broadcasts');
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    this.#messages = new HubMessages(world);
  }

  /** The inboxes that exist, and the agent that sends. */
  get agents(): string[] {
    return [...this.#ledger.agents.keys()].filter((agent) => isInbox(agent) || agent === correspondentName);
  }

  /** Sends and receives until `finish`, with two clients of each kind, so that posts overlap. */
  begin(): void {
    const twice = (act: (done: () => void) => void): void => {
      this.#repeat(act);
      this.#repeat(act);
    };
    this.#ask(deploymentOf(correspondentName, 1, 3), () => twice((done) => this.#postByAgent(done)));
    twice((done) => this.#postByClient(done));
    for (const program of this.#programs)
      this.#repeat((done) =>
        program.isUp && program.id !== undefined ? this.#read(inboxOf(program.id), done) : done(),
      );
  }

  /** The agent must get the reply to a new message for each registrant. */
  demands({ canRun }: Majority): Demand[] {
    const from = correspondentName;
    return this.#programs.flatMap(({ id: container }) => {
      if (container === undefined) return [];
      const inbox = inboxOf(container);
      let message: HubMessage;
      const post: Attempt = (done) => {
        const id = `post-${this.#messages.all.size + 1}`;
        const lasting = { priority: 'high', ttlMs: hubLimits.ttlMsMax, postedMs: this.#world.nowMs } as const;
        message = { id, from, container, asks: true, ...lasting, replies: [] };
        this.#messages.all.set(id, message);
        this.#sendByAgent(message, () => done(message.acceptedMs !== undefined));
      };
      const read: Attempt = (done) => this.#read(inbox, () => this.#read(from, () => done(message.replies.length > 0)));
      const works = (agent: string): boolean => canRun(agent) && !this.#messages.hasDeadLetter(agent);
      const isOwed = (): boolean => this.#ledger.agents.has(from) && works(from) && works(inbox);
      const demand = demandOf(`${from} gets a reply from ${inbox}`, inTurn(post, read), isOwed);
      // Message and reply wait in two queues. With slow steps that takes longer than the second round.
      return this.#isSlow ? inOrder([demand]) : demand;
    });
  }

  /** Empties the inboxes, and waits for every reply. */
  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    const world = this.#world;
    this.#phase = 'emptying';
    this.#ignored.clear();
    for (
      const endMs = world.nowMs + (this.#isSlow ? 2 : 1) * withinMs;
      this.#phase === 'emptying';
      world.runFor(lookMs)
    ) {
      const unread = new Set(this.agents);
      let left: string | undefined;
      for (const agent of unread)
        this.#read(agent, ([first] = []) => {
          unread.delete(agent);
          left ??= first && `${first.id} stays in ${agent}`;
        });
      world.runUntil(() => [...unread].every(isLost), withinMs, 'a read of every inbox', hubChecker);
      const wrong = this.#messages.wrong();
      const what = wrong ?? left ?? this.#messages.missing(isLost);
      if (what === undefined) this.#phase = 'over';
      else if (wrong !== undefined || world.nowMs >= endMs) throw world.failure(what, new Violation(hubChecker, what));
    }
  }

  #repeat(act: (done: () => void) => void): void {
    this.#world.timeline.after(this.#random.between(0, this.#settings.thinkMsMax), () => {
      if (this.#phase === 'posting') act(() => this.#repeat(act));
    });
  }

  /**
   * Draws a message for one of the registrants; undefined if that registrant is not registered, or the run has enough.
   */
  #draw(from: string, asks: boolean): HubMessage | undefined {
    const random = this.#random;
    const { id: container } = random.pick(this.#programs);
    if (container === undefined || this.#messages.all.size >= messagesMax) return undefined;
    const id = `post-${this.#messages.all.size + 1}`;
    const drawn = { priority: random.pick(['low', 'high'] as const), ttlMs: random.pick(ttlsMs) };
    return this.#add({ id, from, container, asks, ...drawn, postedMs: this.#world.nowMs, replies: [] }, random);
  }

  #add(message: HubMessage, random: Random): HubMessage {
    this.#messages.all.set(message.id, message);
    if (random.chance(0.25)) this.#ignored.add(message);
    return message;
  }

  /** Makes a broadcast of some posts: returns the message, and then a copy for each further registrant. */
  #drawCopies(message: HubMessage): HubMessage[] {
    const random = this.#broadcastRandom;
    if (!random.chance(this.#settings.broadcastChance ?? 0)) return [message];
    const others = this.#programs.flatMap(({ id }) => (id === undefined || id === message.container ? [] : [id]));
    const copyFor = (container: string): HubMessage =>
      this.#add({ ...message, id: copyIdOf(message.id, container), container, replies: [] }, random);
    return [message, ...others.map(copyFor)];
  }

  #postByAgent(done: () => void): void {
    const message = this.#draw(correspondentName, this.#random.chance(0.7));
    if (message === undefined) done();
    else this.#sendByAgent(message, done);
  }

  #sendByAgent(message: HubMessage, done: () => void): void {
    const { id, container, priority, asks } = message;
    const sending = { to: { container }, task: id, priority: taskPriorities[priority], ttlMs: message.ttlMs };
    this.#task(correspondentName, id, { ...sending, ...(asks && { reply: id }) }, (result) => {
      if (result !== undefined) message.acceptedMs = this.#world.nowMs;
      done();
    });
  }

  /** Posts in the name of a registrant or of an operator, and sometimes repeats the post with its id. */
  #postByClient(done: () => void): void {
    const world = this.#world;
    const { id: sender } = this.#random.pick(this.#programs);
    const message = this.#draw(sender === undefined ? operatorsInbox : inboxOf(sender), true);
    if (message === undefined) return done();
    const { id, priority } = message;
    const wallMs = world.host(this.#random.pick(world.nodes)).clock.wallMs(world.nowMs);
    const from = sender === undefined ? { token: 'operator' } : { container: sender };
    const messages = this.#drawCopies(message);
    // Each copy has a content of its own, as in an encrypted broadcast.
    const copies = messages.map((copy) => ({ to: inboxOf(copy.container), content: { payload: copy.id } }));
    const madeMs = Math.floor(wallMs);
    const unique = String(this.#messages.all.size).padStart(16, '0');
    const directId = copies.length === 1 && this.#random.chance(0.5) && directIdOf(madeMs, unique, message.container);
    if (directId) message.isDirect = true;
    const name = { id: directId || `${madeMs}-${id}`, sender: message.from };
    const envelope = { id: name.id, from, priority, expiresMs: wallMs + message.ttlMs };
    const send = {
      kind: 'send',
      sender: name.sender,
      attempt: '',
      message: envelope,
      by: '',
      digest: id,
      copies,
    } as const;
    // An id that a node has made, or an earlier release has accepted, comes again in a task of another id.
    const task = directId || this.#random.chance(0.5) ? undefined : `${id}:send`;
    const post = (): void =>
      this.#command(homeOf(name.id, name.sender), send, task, (result) => {
        if (result !== undefined) for (const copy of messages) copy.acceptedMs ??= world.nowMs;
        if (this.#random.chance(0.4)) post();
        else done();
      });
    this.#posts.set(id, name);
    post();
  }

  /** Reads the replies that a sender has, and answers the messages that wait in an inbox. */
  #read(agent: string, done: (waiting?: HubMessage[]) => void): void {
    if (!isInbox(agent)) {
      return this.#ask<'state'>({ type: 'state', agent, ttlMs }, (result) => {
        for (const [id, replies] of Object.entries(result ? readCorrespondence(result.state) : {}))
          this.#messages.replied(id, replies);
        done();
      });
    }
    const askedMs = this.#world.nowMs;
    this.#query(agent, { kind: 'waiting', limit: 1_000 }, (result) => {
      if (result === undefined) return done();
      const waiting = this.#messages.listed(agent, result.first, askedMs);
      for (const message of waiting) if (!this.#ignored.has(message)) this.#answer(message);
      // The senders look at the end, so that a poll of the container stays one request.
      if (this.#phase === 'emptying') this.#readAnswers(agent, () => done(waiting));
      else done(waiting);
    });
  }

  #readAnswers(home: string, done: () => void): void {
    const posts = [...this.#posts].filter(([, { id, sender }]) => homeOf(id, sender) === home);
    let left = posts.length;
    if (left === 0) done();
    for (const [post, name] of posts) {
      this.#query(home, { kind: 'sent', ...name }, (sent) => {
        if (sent) this.#messages.answered(post, sent);
        if (sent?.receivers.every(({ answer }) => answer?.ok)) this.#posts.delete(post);
        if (--left === 0) done();
      });
    }
  }

  #query<const Q extends InboxQuery>(agent: string, query: Q, done: (result?: QueryResults[Q['kind']]) => void): void {
    this.#ask<'query'>({ type: 'query', agent, question: JSON.stringify(query), ttlMs }, (result) =>
      done(result && JSON.parse(fromBytes(result))),
    );
  }

  /** Answers or acknowledges a message. The inbox refuses an answer that comes too late, or for the second time. */
  #answer(message: HubMessage): void {
    const { id, container, receipt = 0 } = message;
    // The last reads follow each other closely, and an answer for each would keep a short queue full for ever.
    if (this.#phase === 'emptying' && this.#answering.has(message)) return;
    this.#answering.add(message);
    if (message.answer === undefined) message.answer = this.#random.chance(0.7) ? `answer to ${id}` : null;
    this.#command(
      inboxOf(container),
      { kind: 'answer', receipt, content: { payload: message.answer } },
      undefined,
      (status) => {
        this.#answering.delete(message);
        if (status === 'done') message.acknowledgedMs ??= this.#world.nowMs;
      },
    );
  }

  #command(inbox: string, command: InboxCommand, id: string | undefined, done: (result: unknown) => void): void {
    this.#task(inbox, commandTaskId(id ?? `${++this.#taskCount}`), command, (result) =>
      done(result && JSON.parse(fromBytes(result.value))),
    );
  }

  #task(agent: string, task: string, content: object, done: (result?: Results['task']) => void): void {
    this.#ask<'task'>({ type: 'task', agent, task, payload: toBytes(JSON.stringify(content)), ttlMs }, done);
  }

  /** `done` gets no result after a refusal that the run explains. */
  #ask<T extends Operation['type']>(operation: Operation, done: (result?: Results[T]) => void): void {
    const onOutcome = (outcome: Outcome): void => {
      if (outcome.ok) return done(outcome.result as Results[T]);
      // No inbox is created for a registrant that has deregistered.
      const hasNoInbox =
        outcome.error.code === 'agentUnknown' && 'agent' in operation && isInbox(operation.agent ?? '');
      if (hasNoInbox) return done();
      throw new Violation(hubChecker, `a request of type ${operation.type} was refused: ${outcome.error.message}`);
    };
    this.#client.askWhile(() => this.#phase !== 'over', operation, onOutcome);
  }
}

declare module '../registrants/programs.ts' {
  interface RegistrantSettings {
    /** Messages for the registrants' inboxes; none when omitted. */
    hub?: HubSettings;
  }
}

/** Messages to the inboxes of registrants, and their replies. */
export const hubWorkload: Workload = {
  draw({ random }, { registrants }) {
    // Runs with remote agents have capacity to spare, which inboxes need as well.
    if (!registrants?.remoteAgents) return undefined;
    const hub = drawHub(random.fork('registrants').fork('hub'));
    // Wall clocks that begin far apart would let few messages expire while they are listed.
    const clocks = random.fork('clock offset').chance(0.7) && { clockOffsetMsMax: 0 };
    return hub && { registrants: { ...registrants, hub }, ...clocks };
  },
  simplifications: droppingFrom('registrants', 'hub'),
  programs: ({ limits }) => ({ [inboxType]: inboxWith(limits.values.messagesMax), [correspondentName]: correspondent }),
  start(cluster) {
    const { plan } = cluster;
    const programs = cluster.of(registrantsWorkload)?.registrants.programs ?? [];
    return {
      participants: [plan.registrants?.hub && new Hub(cluster, programs, plan.registrants.hub, slownessOf(plan) > 1)],
    };
  },
};
