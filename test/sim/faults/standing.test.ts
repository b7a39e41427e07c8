import { expect, test } from 'vitest';
import type { FaultKind } from '../../../sim/faults/catalog.ts';
import { drawPlan } from '../../../sim/workloads/all.ts';
import { Stage } from './stage.ts';

const strikesOf = ({ acts }: Stage) => acts.filter(({ text }) => text.startsWith('struck at'));

function stageWith(kind: FaultKind, draw: number): Stage {
  const stage = new Stage('standing');
  stage.director.strike({ kind, lastsMs: 50, draw, atMs: 0, variant: 'standing' });
  return stage;
}

test('a standing fault strikes at several moments, up to its limit, and is undone', () => {
  const stage = stageWith('atSeal', 1);
  stage.world.runFor(15_000);
  expect(strikesOf(stage)).toHaveLength(3);
  expect(stage.lasting()).toEqual([]);
});

/** Runs until the first lost answer. `lost`: the frames that the network has dropped in that step. */
function firstLostAnswer(kind: FaultKind) {
  for (let draw = 0; draw < 30; draw++) {
    const stage = stageWith(kind, draw);
    const lost: string[] = [];
    let sender = '';
    stage.world.network.onFrame = (from, to, type, isLost) => void (isLost && lost.push(`${from}>${to} ${type}`));
    stage.world.watch({
      sent: (node) => {
        if (sender === '' && strikesOf(stage).length > 0) sender = node;
      },
    });
    stage.world.runUntil(() => strikesOf(stage).length > 0, 15_000, 'a strike');
    if (strikesOf(stage)[0]?.text.endsWith('its answer is lost')) return { sender, lost, cuts: stage.cuts() };
  }
  throw new Error('No answer was lost.');
}

test.each([
  ['atVote', 'voteReply'],
  ['atSeal', 'sealed'],
] as const)('%s loses the very answer that it waited for', (kind, type) => {
  const { lost, cuts } = firstLostAnswer(kind);
  expect(lost[0]).toBe(`${cuts[0]} ${type}`);
});

test('at a request, the way back is cut and the request arrives', () => {
  const { sender, lost, cuts } = firstLostAnswer('atSnapshot');
  expect(cuts).toEqual([expect.stringMatching(`>${sender}$`)]);
  expect(lost).not.toContainEqual(expect.stringMatching(`^${sender}>`));
});

test('ordinary plans have a standing fault at each of the nine moments', () => {
  const strikes = Array.from({ length: 60 }, (_, seed) => drawPlan(`${seed}`).strikes).flat();
  expect(new Set(strikes.flatMap(({ kind, variant }) => (variant === 'standing' ? kind : []))).size).toBe(9);
});
