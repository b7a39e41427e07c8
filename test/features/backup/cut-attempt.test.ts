import { expect, test } from 'vitest';
import type { AgentStep } from '../../../node/features/backup/cut/cut.ts';
import { type AttemptInit, type AttemptOutcome, CutAttempt } from '../../../node/features/backup/cut/cut-attempt.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { ThreeReplicas } from '../../kernel/three-replicas.ts';

test('while a replica is down, a cut waits for the next host instead of taking a step that the host may drop', () => {
  const log = new ThreeReplicas();
  const { state } = log;
  const { created, active } = state.agents.get('a') as AgentRecord;
  const stepOf = (sequence: number, epoch = active?.epoch) => ({ name: 'a', created, epoch, sequence }) as AgentStep;
  // The host has restarted, and only its own replica has the second step.
  log.join('n1', 2);
  log.commit({ kind: 'memberDead', node: 'n3', boot: 1, accusers: ['n2'] });
  const steps = new Map([
    ['release n1', stepOf(2)],
    ['release n2', stepOf(1)],
  ]);
  const ask: AttemptInit['ask'] = ({ node, step }, done) => {
    const found = steps.get(`${step} ${node}`);
    const start = state.members.get(node)?.start ?? '';
    done({ ok: true, result: { start, index: state.index, steps: found ? [found] : [] } });
  };
  const outcomes: AttemptOutcome[] = [];
  const attempt = new CutAttempt('b', { context: nodeContext(), state, ask }, (outcome) => outcomes.push(outcome));
  attempt.begin();

  // The leader does not hear n3, but n2 does, and recovers the first step from the two of them.
  const epoch = log.runOn('n2');
  steps.set('capture n2', stepOf(1, epoch));
  attempt.tick();
  expect(outcomes).toMatchObject([{ cut: { agents: [{ node: 'n2', epoch, sequence: 1 }] } }]);
});
