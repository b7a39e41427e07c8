import { expect, test } from 'vitest';
import { CodeProposals, waitingMax } from '../../../node/agents/requests/code-proposals.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import type { Result } from '../../../node/kernel/state/applied.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';

const spec = { agentType: 'trading', strategy: 'least_loaded', capabilities: [], holders: 3 };
const draft = { kind: 'groupSet' as const, group: 'web', replicas: 1, ...spec, source: 'a' };

test('requests wait for an upload up to a limit, and all get an answer when the leadership is lost', () => {
  let endUpload: ((result: Result) => void) | undefined;
  const proposals = new CodeProposals({
    state: new ClusterState(),
    propose: (_draft, done) => {
      if (endUpload === undefined) endUpload = done;
      else done?.(refusal(errors.notLeader({ leader: 'n2' })));
    },
  });
  const codes: string[] = [];
  const note = (result: Result): void => void codes.push(result.ok ? 'ok' : result.error.code);
  proposals.propose(draft, false, note);
  for (let i = 0; i <= waitingMax; i++) proposals.propose(draft, true, note);
  expect(codes).toEqual(['backlogFull']);
  endUpload?.(refusal(errors.leaderUnknown({})));
  expect(codes).toEqual(['backlogFull', 'leaderUnknown', ...Array(waitingMax).fill('notLeader')]);
});
