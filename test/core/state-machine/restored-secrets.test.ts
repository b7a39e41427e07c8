import { expect, test } from 'vitest';
import { Log } from './rollout-log.ts';

test("a restored provider's key marks the known secret of that name", () => {
  const log = new Log();
  log.apply({ kind: 'secretPut', secret: { name: 'KEY', sealed: 'AAAA', key: { id: 'k', copies: [] } } });
  log.state.restore = { id: 'b', cluster: 'old', index: 1, takenMs: 0, batches: 0, isDone: false };
  const records = [{ kind: 'secret', name: 'KEY', changedMs: 0, isForProvider: true } as const];
  log.apply({ kind: 'restoreRecords', id: 'b', batch: 0, records });
  expect(log.state.gateway.secrets).toMatchObject([{ sealed: 'AAAA', isForProvider: true }]);
});
