import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import type { Draft } from '../../../node/core/state-machine/command.ts';
import { encodeState } from '../../../node/core/state-machine/state-snapshot.ts';
import { Log } from './rollout-log.ts';

const code = { type: 't', version: 1, source: 'v1' };
const spec = { strategy: 'least_loaded', capabilities: [], holders: 1 };
const agentOf = (name: string) => ({ ...spec, name, step: { epoch: 1, sequence: 1 }, formerly: [1] });
const token = { id: 'old', name: 'old', role: 'admin', expiresMs: 9, listedBy: 'me' } as const;

test('the restores in a log of commit eefb72b7 replay to the snapshot that it made of them: nothing is paused', () => {
  const log = new Log();
  const apply = (draft: Draft): void => expect(log.apply(draft)).toMatchObject({ ok: true });
  const arrive = (id: string, name: string): void => {
    apply({ kind: 'agentsRestore', id, above: 1, code, agents: [agentOf(name)] });
    apply({ kind: 'agentArrive', agent: name, created: log.index, holders: ['n1'] });
  };
  for (const id of 'abc') log.state.removeAgent(log.agent(id));
  apply({ kind: 'restoreBegin', source: { id: 'whole', cluster: 'old', index: 1, takenMs: 2 } });
  const secret = { kind: 'secret', name: 'LOST', changedMs: 3, isForProvider: false } as const;
  apply({ kind: 'restoreRecords', id: 'whole', batch: 0, records: [{ kind: 'token', token }, secret] });
  arrive('whole', 'a');
  log.deploy(undefined, ['own']);
  apply({ kind: 'restoreEnd', id: 'whole', keys: { verifying: ['old key'], retired: [] }, inUse: ['own key'] });
  apply({ kind: 'restoreTies', id: 'whole', ties: [] });
  arrive('single', 'copy');
  log.begin('v2');
  expect(log.type.rollout).toBeDefined();
  expect(createHash('sha256').update(encodeState(log.state)).digest('hex')).toBe(
    '3fd468db1d0fdf27b7080e4fbc87331b5a4c3bc86a5048dd7250a5e9746e1c09',
  );
});
