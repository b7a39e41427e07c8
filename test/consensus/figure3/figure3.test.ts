import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { judges } from './judges.ts';
import { play, schedules } from './schedule.ts';

const numRuns = 120;
const names = Object.keys(judges) as (keyof typeof judges)[];

/** Figure 3 of the paper: "Raft guarantees that each of these properties is true at all times." */
describe('random faults of network and disks', () => {
  it.each(names)('%s holds', async (name) => {
    await fc.assert(
      fc.property(schedules(), (schedule) => {
        play(schedule, judges[name]());
      }),
      { numRuns },
    );
  });

  it('random runs are eventful enough to judge', async () => {
    const drawn = await fc.sample(schedules(), { numRuns: 50, seed: 7 });
    const lives = drawn.map((schedule) => play(schedule, () => {}));
    const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0);
    expect(sum(lives.map(({ applied }) => applied))).toBeGreaterThan(50 * 7);
    expect(sum(lives.map(({ terms }) => terms))).toBeGreaterThan(50 * 3);
  });
});

/** The same runs, but a crash also loses writes that the disk had confirmed: then the judges must find violations. */
describe('disks that forget', () => {
  it.each(names.filter((name) => name !== 'leaderAppendOnly'))(
    'the judge detects that %s is violated',
    async (name) => {
      const judged = fc.assert(
        fc.property(schedules(), (schedule) => {
          try {
            play(schedule, judges[name](), true);
          } catch (error) {
            // Errors that nodes detect themselves are not judged here.
            if (error instanceof Error && /^(election|leader|log m|state m)/.test(error.message)) throw error;
          }
        }),
        { numRuns: 400, seed: 11, endOnFailure: true },
      );
      await expect(judged).rejects.toThrow('Property failed');
    },
  );
});
