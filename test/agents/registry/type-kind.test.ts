import { expect, test } from 'vitest';
import { nodeCodeSource } from '../../../node/agents/model/node-code.ts';
import { whyImmovable } from '../../../node/features/sites/log/move-apply.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';
import { Log } from './rollout-log.ts';

const flows = (version: number): string => nodeCodeSource('flows', { version });
const spec = { strategy: 'least_loaded', capabilities: [], holders: 1 };

test('a type keeps its kind in a deployment, a group and a rollout', () => {
  const log = new Log();
  const setGroup = (agentType: string, source: string) =>
    log.apply({ kind: 'groupSet', group: agentType, agentType, replicas: 1, source, ...spec });
  const upgrade = (type: string, source: string) =>
    log.apply({ kind: 'rolloutBegin', type, source, maxFailures: 0, settleMs: 1 });
  expect(setGroup('f', flows(1)).ok).toBe(true);
  const refused = [
    log.deploy(flows(1), ['d']),
    setGroup('t', flows(1)),
    upgrade('t', flows(1)),
    setGroup('f', 'v1'),
    upgrade('f', 'v1'),
  ];
  for (const result of refused) {
    expect(result).toMatchObject({ ok: false, error: { message: expect.stringContaining('use another type for') } });
  }
  expect(upgrade('f', flows(2)).ok).toBe(true);
});

test('agents of flows are never autonomous, and move to no site', () => {
  const log = new Log();
  const group = {
    kind: 'groupSet',
    group: 'f',
    agentType: 'f',
    replicas: 1,
    source: flows(1),
  } as const;
  expect(log.apply({ ...group, ...spec, partition: 'autonomous' })).toMatchObject({
    error: { message: expect.stringContaining('agents of flows cannot be autonomous') },
  });
  expect(log.apply({ ...group, ...spec }).ok).toBe(true);
  expect(whyImmovable(log.state, { id: 'f-1', type: 'f' } as AgentRecord)).toContain('it keeps runs of flows');
});
