import { expect, test } from 'vitest';
import { type EndedMove, judgeMove } from '../../../sim/checkers/eventually-moved.ts';

const refused: EndedMove = {
  agent: 'roamer',
  target: 'eu-1',
  hadRoom: false,
  keptRoom: false,
  hasArrived: false,
  wasSealed: false,
  reason: 'no node of the site can take the agent',
};
const overdue = { wasSealed: true, reason: 'its copy did not become durable at the target in time' };

test.each<[string, Partial<EndedMove>]>([
  ['is refused without room', {}],
  ['takes the last room', { hadRoom: true, hasArrived: true, wasSealed: true, reason: undefined }],
  ['loses its room before the target is asked', { hadRoom: true }],
  ['loses its room afterwards', { hadRoom: true, ...overdue }],
])('accepts a move that %s', (_, changes) => {
  expect(judgeMove({ ...refused, ...changes })).toBeUndefined();
});

test.each<[string, Partial<EndedMove>]>([
  ['succeeded, though no node could', { hasArrived: true }],
  ['failed, though a node could', { hadRoom: true, keptRoom: true }],
  ['stopped the agent', overdue],
  ['failed for another reason', { reason: 'the site did not answer' }],
])('reports a move that %s', (words, changes) => {
  expect(judgeMove({ ...refused, ...changes })?.message).toContain(words);
});
