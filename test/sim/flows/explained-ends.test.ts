import { expect, test } from 'vitest';
import type { CommandResult } from '../../../node/features/flows/model/requests.ts';
import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import { ExplainedEnds } from '../../../sim/flows/checkers/explained-ends.ts';

const end = (checker: ExplainedEnds, detail: Partial<RunDetail>) => () =>
  checker.ended({ type: 'ended', detail: { id: 'run-1', ...detail } as RunDetail });

test('each request explains one cancellation, also in a cluster with a backup', () => {
  const before = new ExplainedEnds();
  before.cancelSent({ type: 'cancelSent', run: 'run-1' });
  const checker = new ExplainedEnds(before);
  expect(end(checker, { status: 'cancelled', position: 3 })).not.toThrow();
  expect(end(checker, { status: 'cancelled', position: 3 })).not.toThrow();
  expect(end(checker, { status: 'cancelled', position: 5 })).toThrow('run-1 was cancelled 2 times, after 1 requests');
});

test('the checker reports a run that goes on after an accepted cancellation', () => {
  const result = { ok: true, run: { status: 'waiting' } } as CommandResult;
  const answer = () => new ExplainedEnds().cancelAnswered({ type: 'cancelAnswered', run: 'run-1', result });
  expect(answer).toThrow('the answer to the cancellation of run-1 is "waiting"');
});

test('a run fails as Crashed only after five crashes of itself or of a run that it called', () => {
  const checker = new ExplainedEnds();
  const fail = end(checker, { status: 'failed', error: { name: 'Crashed', message: '' } });
  for (let count = 0; count < 4; count++) checker.crashed({ type: 'crashed', runs: ['run-1.a', 'run-12'] });
  checker.crashed({ type: 'crashed', runs: ['run-1', 'run-12'] });
  expect(fail).toThrow('run-1 has failed as Crashed after 4 crashes at most');
  checker.crashed({ type: 'crashed', runs: ['run-1.a'] });
  expect(fail).not.toThrow();
});
