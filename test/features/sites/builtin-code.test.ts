import { expect, test } from 'vitest';
import { codeOf, versionOf } from '../../../node/agents/registry/type-version.ts';
import { CodeProposals } from '../../../node/agents/requests/code-proposals.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { needs, Pair } from './pair.ts';

test.each([
  ['before', true],
  ['after', false],
])("a moved agent keeps its code if the site's owner asks for the built-in type %s it arrives", (_, isBefore) => {
  const pair = new Pair({ code: true, movesIn: true });
  const { state } = pair.site;
  const proposed: Draft[] = [];
  const proposals = new CodeProposals({ state, propose: (draft) => void proposed.push(draft) });
  const group = { kind: 'groupSet', group: 'own', replicas: 1, agentType: 'trading' } as const;
  const askForBuiltin = (): void => proposals.propose({ ...group, ...needs, source: 'of the site' }, true, () => {});

  if (isBefore) askForBuiltin();
  const agent = { name: 'a', ...needs, formerly: [], step: { epoch: 1, sequence: 1 } };
  const code = { type: 'trading', version: 1, source: 'of home' };
  expect(pair.order({ kind: 'moveArrive', move: 1, agent, code })).toBe('applied');
  if (!isBefore) askForBuiltin();
  for (const draft of proposed) pair.site.apply(draft);

  const type = state.types.get('trading');
  const movedCode = type && codeOf(type, versionOf(state.agents.get('a') ?? {}));
  expect([movedCode?.source, type?.source]).toEqual(['of home', 'of the site']);
});
