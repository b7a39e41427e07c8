import type { AcknowledgedTasks } from '../../oracle/acknowledged-tasks.ts';
import type { LoweredLimits } from '../../oracle/lowered-limits.ts';
import type { World } from '../../world/world.ts';
import { type ClientLog, Workload, type WorkloadSettings } from '../workload.ts';

/** Counters that run in registrants. Their clients and their checks are those of all counters. */
export class RemoteCounters extends Workload {
  readonly #world: World;

  constructor(
    world: World,
    oracle: AcknowledgedTasks,
    settings: Partial<WorkloadSettings>,
    log: ClientLog,
    limits: LoweredLimits,
  ) {
    const { isolation: _, ...common } = settings;
    super(world, oracle, { ...common, clients: 2, remote: true }, log, limits);
    this.#world = world;
  }

  /** Now and then an operator moves an agent to any other registrant, whether that is possible or not. */
  moveUntil(untilMs: number): void {
    const world = this.#world;
    const random = world.random.fork('moves between registrants');
    const next = (): void =>
      world.timeline.after(random.between(300, 4_000), () => {
        if (world.nowMs >= untilMs) return;
        const move = { type: 'migrate', agent: random.pick(this.agents), wait: false } as const;
        if (world.running.length > 0) world.request(random.pick(world.running), move);
        next();
      });
    next();
  }

  /** Waits for the answer to every task and judges the states, while the registrants still run. */
  finish(withinMs: number): void {
    this.poke(this.agents);
    this.stop();
    const what = 'an answer to every task and cancellation of the remote agents';
    this.#world.runUntil(() => this.isDrained && !this.isCancelling, withinMs, what, 'eventually-progress');
    this.judge(withinMs);
  }
}
