import { keys } from '../../node/core/log/records.ts';
import { instanceName } from '../../node/core/model/branch.ts';
import { limits } from '../../node/core/model/settings.ts';
import { toBytes } from '../../node/core/primitives/text.ts';
import { Violation } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import { holderOf } from '../oracle/written.ts';
import type { World } from '../world/world.ts';
import { type PatientClient, ttlMs } from './patient-client.ts';

/** A run has at most one flood. It begins when one part of a branch has been merged while another part is out of reach. */
export interface FloodSettings {
  /** It begins at this time at the latest, ms since the agents were deployed. */
  atMs?: number;
  /** Number of tasks that the client has under way. */
  underWayMax: number;
  /** Size by which each result is enlarged. */
  paddingBytes: number;
}

/** A flood takes as long as several runs without one, so few runs have a time for it. */
const timedChance = 0.005;
/** A flood between two parts of a branch is quick, since the other part returns within seconds. */
const quick = { underWayMax: 64, paddingBytes: 0 };

/** The tally counts all tasks of a flood under this id, so that its state stays small. */
export const floodId = 'flood';

/** Draws the flood of a run whose faults last for `faultsMs`. */
export function drawFlood(random: Random, faultsMs: number): FloodSettings {
  if (!random.chance(timedChance)) return quick;
  return {
    atMs: Math.round(random.between(0, faultsMs)),
    underWayMax: random.pick([quick.underWayMax, limits.agentQueueMax + 200]),
    paddingBytes: random.pick([0, (2 * limits.resultsBytesMax) / limits.resultsMax]),
  };
}

/**
 * A client that sends one tally more tasks than an agent remembers results of. The host and the holders then forget
 * results, copies carry a full table of them, and a branch may be older than all that the agent remembers. Some floods
 * also fill the agent's queue, or exceed the size of the results that it keeps.
 */
export class Flood {
  readonly #world: World;
  readonly #settings: FloodSettings;
  readonly #client: PatientClient;
  /** How often the code of an agent or of a branch began each task. */
  readonly #runs = new Map<string, number>();
  #agent: string | undefined;
  #sent = 0;
  #underWay = 0;
  #isStopping = false;

  constructor(world: World, settings: FloodSettings, client: PatientClient) {
    this.#world = world;
    this.#settings = settings;
    this.#client = client;
    world.watch({ began: (_node, _agent, task) => this.#runs.set(task, (this.#runs.get(task) ?? 0) + 1) });
  }

  /** The flooded agent; undefined before the flood. */
  get agent(): string | undefined {
    return this.#agent;
  }

  get isDrained(): boolean {
    return this.#underWay === 0;
  }

  /** Waits for the time or the event of the flood, which goes to one of these agents. */
  begin(agents: readonly string[]): void {
    const world = this.#world;
    const { atMs } = this.#settings;
    if (atMs !== undefined) world.timeline.after(atMs, () => this.#flood(world.random.fork('flood').pick(agents)));
    world.watch({
      reported: (_node, { kind, details: { agent, branch, number, outcome } }) => {
        if (kind !== 'branchEnded' || outcome === 'forked' || this.#agent !== undefined) return;
        if (!this.#isOtherPartAway(String(agent), String(branch), Number(number))) return;
        world.timeline.after(0, () => this.#flood(String(agent)));
      },
    });
  }

  stop(): void {
    this.#isStopping = true;
  }

  /**
   * How often a task may have taken effect. A task that was sent again, or to both sides of a partition, runs again and
   * counts again if the agent has forgotten its result.
   */
  effectsMax(agent: string, task: string): number {
    return agent === this.#agent ? Math.max(1, this.#runs.get(task) ?? 0) : 1;
  }

  /** Whether a node that is off or cut off keeps the branch under another number. */
  #isOtherPartAway(agent: string, branch: string, number: number): boolean {
    const { nodes, network, running } = this.#world;
    const key = keys.holder(instanceName({ agent, branch }));
    return nodes.some((node) => {
      const copy = this.#world.host(node).disk.read(key);
      if (copy === undefined || holderOf(copy).epoch === number) return false;
      return !running.includes(node) || running.some((other) => other !== node && !network.reaches(node, other));
    });
  }

  #flood(agent: string): void {
    if (this.#agent !== undefined || this.#isStopping) return;
    this.#agent = agent;
    this.#world.act('fault', 'world', `a client floods ${agent} with more tasks than it remembers`);
    while (this.#underWay < this.#settings.underWayMax) this.#send(agent);
  }

  #send(agent: string): void {
    const task = `${floodId}-${++this.#sent}`;
    const payload = toBytes(JSON.stringify({ id: floodId, paddingBytes: this.#settings.paddingBytes }));
    this.#underWay += 1;
    this.#client.ask({ type: 'task', agent, task, payload, ttlMs }, (outcome) => {
      if (!outcome.ok && outcome.error.code !== 'resultDropped')
        throw new Violation('tallies', `${task} of ${agent} was refused: ${outcome.error.message}`);
      this.#underWay -= 1;
      if (this.#sent <= limits.resultsMax && !this.#isStopping) this.#send(agent);
    });
  }
}
