import { expect, test } from 'vitest';
import { Swarm } from '../../../node/cli/commands/swarm.ts';
import { guestsText, summaryText } from '../../../node/cli/output/sim-text.ts';
import type { Outcome } from '../../../sim/run/job.ts';

const outcomeWith = (undecided: number): Outcome => ({
  verdict: { seed: '1', ok: true, hash: '', steps: 1, virtualMs: 1, counts: { undecided } },
  plan: { seed: '1', nodes: 3 } as Outcome['plan'],
  footprints: '',
  marks: {},
});

test('the summary of a run counts its undecided histories, if it has any', () => {
  expect(summaryText(outcomeWith(1))).toContain('linearizability of 1 history undecided');
  expect(summaryText(outcomeWith(0))).not.toContain('undecided');
});

test('a swarm adds up the undecided histories of its runs', async () => {
  const run = async (seed: number): Promise<Outcome> => outcomeWith(seed);
  const quiet = (): void => {};
  const init = { seed: 0, runs: 3, jobs: 1, forMs: Number.POSITIVE_INFINITY, collect: false };
  const swarm = new Swarm({ ...init, run, onProgress: quiet, onBroken: quiet });
  await swarm.run(() => false);
  expect(swarm.toText()).toContain('linearizability of 3 histories undecided');
  expect(swarm.toJson()).toMatchObject({ ok: true, undecided: 3 });
});

test('agents are not called undisturbed when a violation ended the run', () => {
  const guests = [{ agent: 'adder', tasks: 1, refused: 0, slowestMs: 1, placements: 1 }];
  const outcome = { ...outcomeWith(0), guests };
  expect(guestsText(outcome)).toContain('as undisturbed');
  expect(guestsText({ ...outcome, verdict: { ...outcome.verdict, ok: false } })).toContain('no verdict');
});
