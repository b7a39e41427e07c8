import { kindOf } from '../../../node/agents/model/task.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody, ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { dropping, type Workload } from '../../harness/workload.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, inOrder, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';
import { readTally, type TallyTask, tally } from '../branches/tally.ts';

/** The counts in the states of tallies, by agent. */
type Counts = Record<string, Record<string, number>>;

/**
 * What one of several tallies with the same name was given and has acknowledged. The id in each of its tasks begins
 * with its number. A task names its agent only by name, so a delayed copy of a task for an earlier agent may reach this
 * one: a leftover.
 */
class NamesakeLife {
  readonly number: number;
  /** The agent is deployed, and the operator has not begun to delete it. */
  isInUse = false;
  readonly #acknowledged: { agent: string; task: string; content: TallyTask }[] = [];
  /** The ids of the leftovers, as tasks and in their contents. */
  readonly #leftovers = new Set<string>();
  /** A message may be missing: a task was dead-lettered, or a sender gave a message up for want of an answer. */
  #mayLackMessages = false;

  constructor(number: number) {
    this.number = number;
  }

  toString(): string {
    return `incarnation ${this.number}`;
  }

  /** The code of an agent of this name gets a task. */
  given(task: string, payload: Uint8Array): void {
    if (kindOf(task).type === 'merge') return;
    const { id } = JSON.parse(fromBytes(payload)) as TallyTask;
    if (!this.#isOwn(id)) this.#leftovers.add(task).add(id);
  }

  reported(kind: string, { code, to }: Record<string, unknown>): void {
    if ((kind === 'taskSetAside' && to === undefined) || (kind === 'letterDropped' && code === 'outcomeUnknown'))
      this.#mayLackMessages = true;
  }

  acknowledged(agent: string, task: string, content: TallyTask): void {
    this.#acknowledged.push({ agent, task, content });
  }

  hasLeftover(task: string): boolean {
    return this.#leftovers.has(task);
  }

  /** Compares states that were read after the last answer. `name` is that of this agent. */
  whatIsWrong(name: string, counts: Counts): string | undefined {
    const lost = this.#acknowledged.find(({ agent, content }) => counts[agent]?.[content.id] === undefined);
    if (lost !== undefined) return `${lost.agent} acknowledged ${lost.task} in ${this}, and its state lacks it`;
    const inherited = Object.keys(counts[name] ?? {}).find((id) => !this.#isOwn(id) && !this.#leftovers.has(id));
    return inherited && `${name} has "${inherited}" in ${this}, which only an earlier agent of that name was given`;
  }

  /** Describes a message of an acknowledged task that has not arrived yet; undefined when none is missing. */
  missingMessage(counts: Counts): string | undefined {
    if (this.#mayLackMessages) return undefined;
    const messages = this.#acknowledged.flatMap(({ content }) => content.send ?? []);
    const missing = messages.find(({ to, id }) => counts[to]?.[id] === undefined);
    return missing && `the arrival of "${missing.id}" at ${missing.to}`;
  }

  #isOwn(id: string): boolean {
    return id.startsWith(`${this.number}.`);
  }
}

export interface NamesakeSettings {
  holders: number;
  isAutonomous: boolean;
  /** Longest pause between the steps of the operator, ms. */
  thinkMsMax: number;
  /** Probability that an agent is deleted while its tasks are under way. */
  hasteChance: number;
}

/** Name and type of the agents that follow each other, and of the agent that outlives them all. */
export const namesake = 'namesake';
const partner = 'partner';

const name = 'eventually-fresh-namesake';
const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable'] as const);
const tasksMax = 4;
const lookMs = 150;

function drawNamesakes(random: Random): NamesakeSettings | undefined {
  if (!random.chance(0.25)) return undefined;
  return {
    holders: random.pick([1, 2, 3, 3, 5]),
    isAutonomous: random.chance(0.4),
    thinkMsMax: random.pick([5, 200, 1_000]),
    hasteChance: random.pick([0, 0.3, 0.7]),
  };
}

/**
 * An operator who creates an agent, uses it, deletes it, and creates another under the same name, again and again. Each
 * of them gets tasks with the same ids, and exchanges messages with an agent that stays. Before an agent is deleted, its
 * state must have all that was acknowledged, and nothing that only an earlier agent was given.
 */
class Namesakes implements Participant {
  readonly #world: World;
  readonly #settings: NamesakeSettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  #life = new NamesakeLife(0);
  /** A deletion has no request id, so an attempt without an answer may yet delete a later agent. */
  #mayVanish = false;
  #untilMs = 0;
  /** What the operator waits for; undefined once the last agent is deleted. */
  #waitsFor: string | undefined;
  readonly agents = [namesake, partner];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, settings: NamesakeSettings) {
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('namesakes');
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    world.watch({
      decided: (_node, { agent, task, payload }) => {
        if (agent === namesake) this.#life.given(task, payload);
      },
      reported: (_node, { kind, details }) => {
        if (details['agent'] === namesake || details['agent'] === partner) this.#life.reported(kind, details);
      },
    });
  }

  /** After `untilMs`, creates an agent only on demand. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#deploy(partner, {}, () => this.#create());
  }

  /** The present agent must come to its end, and then one more must live under its name. */
  demands({ canRun }: Majority): Demand[] {
    const isOwed = (): boolean => this.agents.every(canRun);
    const hasEnded: Attempt = (done) => done(this.#waitsFor === undefined);
    const begins: Attempt = (done) => {
      if (this.#waitsFor === undefined) this.#createNext();
      done(true);
    };
    const life = inOrder([hasEnded, begins, hasEnded].map((step) => demandOf('', step, isOwed)));
    const what = (): string => `a ${namesake} is used and deleted (the operator waits for ${this.#waitsFor})`;
    return [
      {
        ...life,
        get what() {
          return what();
        },
      },
    ];
  }

  /** Waits until the last agent is deleted. */
  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    for (; this.#waitsFor !== undefined && world.nowMs < endMs; world.runFor(lookMs))
      if (isLost(namesake) || isLost(partner)) this.#delete(this.#life);
    if (this.#waitsFor === undefined) return;
    const what = `the operator waits for ${this.#waitsFor}, ${withinMs} ms after everything healed`;
    throw world.failure(what, new Violation(name, what));
  }

  #deploy(agent: string, more: object, then: () => void): void {
    this.#waitsFor = `the deployment of ${agent}`;
    this.#client.ask({ ...deploymentOf(agent, 1, this.#settings.holders), ...more }, (outcome) => {
      if (!outcome.ok) throw new Violation(name, `the deployment of ${agent} was refused: ${outcome.error.message}`);
      then();
    });
  }

  #create(): void {
    this.#waitsFor = undefined;
    if (this.#world.nowMs < this.#untilMs) this.#createNext();
  }

  #createNext(): void {
    const life = new NamesakeLife(this.#life.number + 1);
    this.#life = life;
    const partition = this.#settings.isAutonomous ? 'autonomous' : undefined;
    this.#deploy(namesake, { request: `life-${life.number}`, partition }, () => this.#think(() => this.#use(life)));
  }

  #use(life: NamesakeLife): void {
    life.isInUse = true;
    this.#waitsFor = `the tasks of ${life}`;
    let left = 1 + this.#random.below(tasksMax);
    for (let place = left; place > 0; place--)
      this.#send(life, place, () => {
        left -= 1;
        if (left === 0) this.#look(life);
      });
    if (this.#random.chance(this.#settings.hasteChance)) this.#think(() => this.#delete(life));
  }

  /** Sends a task to one of the two agents, which may send a message to the other one. */
  #send(life: NamesakeLife, place: number, done: () => void): void {
    const [agent, other] = this.#random.chance(0.7) ? [namesake, partner] : [partner, namesake];
    const id = `${life.number}.${place}`;
    const send = agent === partner || this.#random.chance(0.5) ? { to: other, id: `${id} sent` } : undefined;
    const content: TallyTask = { id, send };
    const task = `use-${agent === namesake ? place : id}`;
    const payload = toBytes(JSON.stringify(content));
    const onOutcome = (outcome: Outcome): void => {
      if (!outcome.ok) this.#judgeRefusal(life, task, outcome.error);
      else if (!(outcome.result as Results['task']).provisional) life.acknowledged(agent, task, content);
      done();
    };
    const operation: Operation = { type: 'task', agent, task, payload, ttlMs, contentHash: life.number };
    this.#client.askWhile(() => life.isInUse, operation, onOutcome);
  }

  #judgeRefusal(life: NamesakeLife, task: string, error: ErrorBody): void {
    const isTaken = error.code === 'idReused' && (life.hasLeftover(task) || error.details['provisional'] === true);
    if (isTaken || (error.code === 'agentUnknown' && this.#mayVanish)) return;
    throw new Violation(name, `${task} of ${life} was refused: ${error.message}`);
  }

  /** Reads both states until all messages have arrived. */
  #look(life: NamesakeLife): void {
    this.#read(life, namesake, (own) =>
      this.#read(life, partner, (partners) => {
        const counts = { [namesake]: own, [partner]: partners };
        const wrong = life.whatIsWrong(namesake, counts);
        if (wrong !== undefined) throw new Violation(name, wrong);
        const missing = life.missingMessage(counts);
        if (missing === undefined) return this.#think(() => this.#delete(life));
        this.#waitsFor = missing;
        this.#world.timeline.after(lookMs, () => this.#look(life));
      }),
    );
  }

  #read(life: NamesakeLife, agent: string, then: (counts: Record<string, number>) => void): void {
    const onOutcome = (outcome: Outcome): void => {
      if (!outcome.ok) {
        this.#judgeRefusal(life, `a read of ${agent}`, outcome.error);
        return this.#delete(life);
      }
      const { state, provisional } = outcome.result as Results['state'];
      if (provisional) this.#world.timeline.after(lookMs, () => this.#read(life, agent, then));
      else then(readTally(state).counts);
    };
    this.#client.askWhile(() => life.isInUse, { type: 'state', agent, ttlMs }, onOutcome);
  }

  #delete(life: NamesakeLife): void {
    if (!life.isInUse) return;
    life.isInUse = false;
    this.#waitsFor = `the deletion of ${life}`;
    this.#client.ask({ type: 'delete', agent: namesake }, (outcome, attempts) => {
      this.#mayVanish ||= attempts > 1;
      if (!outcome.ok) this.#judgeRefusal(life, 'the deletion', outcome.error);
      this.#think(() => this.#create());
    });
  }

  #think(then: () => void): void {
    this.#world.timeline.after(this.#random.between(0, this.#settings.thinkMsMax), then);
  }
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** An operator who uses one name for agent after agent; none when omitted. */
    namesakes?: NamesakeSettings;
  }
}

export const namesakesWorkload: Workload = {
  draw({ random, hasAllFaults }) {
    const namesakes = hasAllFaults && drawNamesakes(random.fork('namesakes'));
    return namesakes && { namesakes };
  },
  agentCount: ({ namesakes }) => (namesakes ? 2 : 0),
  simplifications: dropping('namesakes'),
  programs: () => ({ [namesake]: tally, [partner]: tally }),
  start: ({ world, plan }) => plan.namesakes && { participants: [new Namesakes(world, plan.namesakes)] },
};
