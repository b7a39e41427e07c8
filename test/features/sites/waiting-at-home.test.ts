import { expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import type { EntryNodeAnswers } from '../../../node/agents/requests/entry-nodes.ts';
import { SitesState } from '../../../node/features/sites/state.ts';
import { callWithEntryNodes } from '../../../node/features/sites/waiting-at-home.ts';
import type { Done } from '../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../node/kernel/model/errors.ts';

test.each([
  ['is repeated while the task waits at home', [{ node: 'h1', waiting: 1, first: [] }], 'agentNotReady'],
  ['is refused if home does not know it either', [], 'taskUnknown'],
])('the cancellation of a task that an older site does not know %s', (_, tasks, code) => {
  const about = { agent: 'a', task: 't' };
  const call = (_request: string, _operation: unknown, done: Done) => done(refusal(agentErrors.taskUnknown(about)));
  const ask = (_agent: string, _task: string, done: (answers: EntryNodeAnswers) => void) => done({ tasks, silent: 0 });
  const parts = {
    context: { start: 's' },
    log: { state: { slices: { sites: new SitesState() } } },
    sites: { links: { call } },
    entryNodes: { ask },
  } as unknown as Parameters<typeof callWithEntryNodes>[0];
  const codes: string[] = [];
  const operation = { type: 'siteCall', site: 'eu-1', call: { kind: 'taskCancel', ...about }, ttlMs: 1_000 } as const;
  callWithEntryNodes(parts, operation, 'h1/r', (outcome) => outcome.ok || codes.push(outcome.error.code));
  expect(codes).toEqual([code]);
});
