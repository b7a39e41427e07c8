import { instanceName } from '../../../node/agents/model/branch.ts';
import { taskLimits } from '../../../node/agents/model/task.ts';
import type { Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { type RetryingClient, ttlMs } from '../../world/clients.ts';
import type { LoweredLimits } from '../../world/oracle/lowered-limits.ts';
import type { World } from '../../world/world.ts';

/** A run has at most one flood. It begins when one part of a branch has been merged while another part is out of reach. */
export interface FloodSettings {
  /** It begins at this time at the latest, ms since the agents were deployed. */
  atMs?: number;
  /** Number of tasks that the client has under way. */
  underWayMax: number;
  /** Size by which each result is enlarged. */
  paddingBytes: number;
}

/** A flood takes as long as several runs without one, so few runs schedule one. */
const timedChance = 0.005;
/** An unscheduled flood has to end before the unreachable part of the branch returns, so its load is light. */
const quick = { underWayMax: 64, paddingBytes: 0 };

/** Most tasks under way beyond the capacity in the agent's queue. A short queue would take minutes to drain more. */
const excessTasks = 200;
const floodTasks = 500;
/** Probability that the next request repeats an earlier task. */
const repeatChance = 0.03;
/** Time for which a flood may go on after the other clients have stopped, ms. */
const overtimeMs = 20_000;

/** The tally counts all tasks of a flood under this id, so that its state stays small. */
export const floodId = 'flood';

/** Draws the flood of a run whose faults last for `faultsMs`. */
export function drawFlood(random: Random, faultsMs: number): FloodSettings {
  if (!random.chance(timedChance)) return quick;
  return {
    atMs: Math.round(random.between(0, faultsMs)),
    underWayMax: random.pick([quick.underWayMax, taskLimits.agentQueueMax + excessTasks]),
    paddingBytes: random.pick([0, 2_000]),
  };
}

/**
 * A client that sends one tally many tasks, so that replicas lag beyond their logs and a branch is far behind its agent.
 * Some floods also fill the agent's queue. The client repeats some tasks, and must get the same answer.
 */
export class Flood {
  readonly #world: World;
  readonly #settings: FloodSettings;
  readonly #client: RetryingClient;
  readonly #limits: LoweredLimits;
  readonly #random: Random;
  /** The first answer to each task that was not provisional. */
  readonly #answers = new Map<string, string>();
  #agent: string | undefined;
  #sent = 0;
  #underWay = 0;
  #stoppedMs: number | undefined;

  constructor(world: World, settings: FloodSettings, client: RetryingClient, limits: LoweredLimits) {
    this.#world = world;
    this.#settings = settings;
    this.#client = client;
    this.#limits = limits;
    this.#random = world.random.fork('flood');
  }

  get isDrained(): boolean {
    return this.#underWay === 0;
  }

  /** Whether the flood has more tasks under way than an agent's queue takes. */
  get canFillQueue(): boolean {
    return this.#settings.underWayMax > this.#limits.values.agentQueueMax;
  }

  /** Number of the flood's tasks that this agent has acknowledged, apart from provisional answers. */
  acknowledgedBy(agent: string): number {
    return agent === this.#agent ? this.#answers.size : 0;
  }

  /** Waits for the time or the event of the flood, which goes to one of these agents. */
  begin(agents: readonly string[]): void {
    const world = this.#world;
    const { atMs } = this.#settings;
    if (atMs !== undefined) world.timeline.after(atMs, () => this.#flood(this.#random.pick(agents)));
    world.watch({
      reported: (_node, { kind, details: { agent, branch, number, outcome } }) => {
        if (kind !== 'branchEnded' || outcome === 'forked' || this.#agent !== undefined) return;
        if (!agents.includes(String(agent))) return;
        if (!this.#isOtherPartAway(String(agent), String(branch), Number(number))) return;
        world.timeline.after(0, () => this.#flood(String(agent)));
      },
    });
  }

  /** Prevents a new flood. One that has begun may go on for `overtimeMs`. */
  stop(): void {
    this.#stoppedMs = this.#world.nowMs;
  }

  /** Whether a node that is off or cut off keeps the branch under another number. */
  #isOtherPartAway(agent: string, branch: string, number: number): boolean {
    const { nodes, network, running } = this.#world;
    const key = instanceName({ agent, branch });
    return nodes.some((node) => {
      const copy = this.#world.host(node).disk.replicas.get(key);
      if (copy === undefined || copy.epoch === number) return false;
      return !running.includes(node) || running.some((other) => other !== node && !network.reaches(node, other));
    });
  }

  #flood(agent: string): void {
    if (this.#agent !== undefined || this.#stoppedMs !== undefined) return;
    this.#agent = agent;
    this.#world.act('fault', 'world', `a client begins to flood ${agent} with ${floodTasks} tasks`);
    const underWayMax = Math.min(this.#settings.underWayMax, this.#limits.values.agentQueueMax + excessTasks);
    while (this.#underWay < underWayMax) this.#send(agent, ++this.#sent);
  }

  #send(agent: string, number: number): void {
    const task = `${floodId}-${number}`;
    const payload = toBytes(JSON.stringify({ id: floodId, paddingBytes: this.#settings.paddingBytes }));
    this.#underWay += 1;
    this.#client.ask({ type: 'task', agent, task, payload, ttlMs }, (outcome) => {
      this.#underWay -= 1;
      this.#judge(agent, task, outcome);
      if (this.#sent >= floodTasks || this.#world.nowMs > (this.#stoppedMs ?? Infinity) + overtimeMs) return;
      if (!this.#random.chance(repeatChance)) this.#send(agent, ++this.#sent);
      else this.#send(agent, this.#random.pick([number, 1 + this.#random.below(number)]));
    });
  }

  #judge(agent: string, task: string, outcome: Outcome): void {
    if (!outcome.ok) throw new Violation('tallies', `${task} of ${agent} was refused: ${outcome.error.message}`);
    const { value, provisional } = outcome.result as Results['task'];
    if (provisional) return;
    const answer = fromBytes(value).trimEnd();
    const first = this.#answers.get(task) ?? answer;
    this.#answers.set(task, first);
    if (answer === first) return;
    throw new Violation('tallies', `${agent} answered ${task} with "${first}", and its repetition with "${answer}"`);
  }
}
