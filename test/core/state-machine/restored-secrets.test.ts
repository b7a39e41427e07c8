import { expect, test } from 'vitest';
import { Log } from './rollout-log.ts';

test.each([
  [7, false],
  [8, true],
])("in log version %i, a restored provider's key marks the known secret of that name: %s", (version, isForProvider) => {
  const log = new Log();
  log.apply({ kind: 'logVersionRaise', version });
  log.apply({ kind: 'secretPut', secret: { name: 'KEY', sealed: 'AAAA', key: { id: 'k', copies: [] } } });
  log.state.restore = { id: 'b', cluster: 'old', index: 1, takenMs: 0, batches: 0, isDone: false };
  const records = [{ kind: 'secret', name: 'KEY', changedMs: 0, isForProvider: true } as const];
  log.apply({ kind: 'restoreRecords', id: 'b', batch: 0, records });
  expect(log.state.gateway.secrets).toMatchObject([{ sealed: 'AAAA', isForProvider }]);
});
