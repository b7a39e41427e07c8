import type { Actor } from '../../harness/actor.ts';
import type { Workload } from '../../harness/workload.ts';
import { Replayed } from './checkers.ts';
import { type GuestSettings, Guests } from './guests.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** A user's own agents, beside those of the workload. */
    guests?: GuestSettings;
  }
  interface Wishes {
    guests?: GuestSettings;
  }
}

interface GuestsActor extends Actor {
  load: Guests;
  /** The agents whose answers could not be compared with those of an undisturbed instance, each with the reason. */
  notCompared: ReadonlyMap<string, string>;
}

/** The agents that a user brings with `--agent`. */
export const guestsWorkload: Workload<GuestsActor | undefined> = {
  draw: ({ wishes: { guests } }) => guests && { guests },
  agentCount: ({ guests }) => guests?.count ?? 0,
  start({ world, plan, options }) {
    if (plan.guests === undefined) return undefined;
    const load = new Guests(world, plan.guests);
    const program = options.programs?.[plan.guests.type];
    const replayed = program && new Replayed(world, load, program);
    return { load, checkers: [replayed], notCompared: replayed?.notCompared ?? new Map() };
  },
};
