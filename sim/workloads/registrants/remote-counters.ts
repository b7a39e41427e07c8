import type { RemoteSpec } from '../../../node/agents/model/placement-target.ts';
import type { Random } from '../../engine/random.ts';
import type { ClientLog } from '../../invariants/linearizability/linearizable.ts';
import type { AcknowledgedTasks } from '../../world/oracle/acknowledged-tasks.ts';
import type { World } from '../../world/world.ts';
import { type CounterSettings, Counters } from '../counters/counters.ts';
import type { RegistrantProgram } from './program.ts';

/** The reason of a move that names only a host, by which a checker knows such a move in the log. */
export const hostChangeReason = 'an operator wants another host';
/** The beginning of the reason of a move that names a registrant. The name follows. */
export const namedTargetReason = 'an operator wants the program ';

/** Counters that run in registrants. Their clients and their checks are those of all counters. */
export class RemoteCounters extends Counters {
  readonly #world: World;
  readonly #preferredName: string | undefined;
  #preferred: RegistrantProgram | undefined;

  constructor(world: World, oracle: AcknowledgedTasks, settings: Partial<CounterSettings>, log: ClientLog) {
    const { isolation: _, ...common } = settings;
    super(world, oracle, { ...common, clients: 2, remote: true }, log);
    this.#world = world;
    this.#preferredName = settings.remoteSpec?.preferredContainer;
  }

  /** Makes each attempt of the deployment name the preferred registrant by the id that it has then. */
  preferById(programs: readonly RegistrantProgram[]): void {
    this.#preferred = programs.find(({ registration }) => registration.name === this.#preferredName);
  }

  protected override preference(): Pick<RemoteSpec, 'preferredContainer'> {
    // A registrant that is not registered has no id. The attempt is refused, as it would be with the name.
    return this.#preferred ? { preferredContainer: this.#preferred.id ?? `${this.#preferredName}-0` } : {};
  }

  /** Now and then an operator moves an agent to one of `targets` or to any other registrant, possible or not. */
  moveUntil(untilMs: number, targets: readonly RegistrantProgram[] = []): void {
    const random = this.#world.random.fork('moves between registrants');
    this.#migrateUntil(untilMs, random, 4_000, () => {
      if (targets.length === 0 || random.chance(0.3)) return {};
      const { id, registration } = random.pick(targets);
      const { name } = registration;
      return { container: random.pick([id ?? name, name]), reason: `${namedTargetReason}${name}` };
    });
  }

  /** Now and then an operator gives an agent any node as its host. */
  changeHostsUntil(untilMs: number): void {
    const random = this.#world.random.fork('hosts of remote agents');
    this.#migrateUntil(untilMs, random, 1_000, () => ({
      target: random.pick(this.#world.nodes),
      reason: hostChangeReason,
    }));
  }

  #migrateUntil(
    untilMs: number,
    random: Random,
    pauseMsMax: number,
    more: () => { target?: string; container?: string; reason?: string },
  ): void {
    const world = this.#world;
    const next = (): void =>
      world.timeline.after(random.between(300, pauseMsMax), () => {
        if (world.nowMs >= untilMs) return;
        const move = { type: 'migrate', agent: random.pick(this.agents), wait: false, ...more() } as const;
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
