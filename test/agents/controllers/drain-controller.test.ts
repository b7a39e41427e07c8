import { expect, test } from 'vitest';
import { DrainController, DrainStarts } from '../../../node/agents/controllers/drain-controller.ts';
import type { HolderBoard } from '../../../node/agents/controllers/holder-board.ts';
import type { Placer } from '../../../node/agents/placement/placer.ts';
import type { Decisions } from '../../../node/kernel/log/decisions.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { proposals } from '../../kernel/proposals.ts';
import { ThreeHolders } from '../../kernel/three-holders.ts';

test.each([
  { ending: 'is applied', isApplied: true, proposed: [] },
  { ending: 'is refused', isApplied: false, proposed: ['drainDone'] },
])('a drain waits for the proposal that another holder is dead, which then $ending', ({ isApplied, proposed }) => {
  const log = new ThreeHolders();
  const pending: { draft: Draft; done: () => void }[] = [];
  const raft = { configuration: () => ({ voters: ['n1'] }) };
  const proposing = proposals((draft, done: () => void) => void pending.push({ draft, done }));
  const decisions = { state: log.state, raft, leader: 'n1', ...proposing } as unknown as Decisions;
  const holders = { lacking: () => [] } as unknown as HolderBoard;
  const context = nodeContext();
  const drains = new DrainController(context, decisions, {
    starts: new DrainStarts(context, log.state),
    placer: {} as Placer,
    holders,
    branches: { branchesAt: () => [] },
    deadMembers: { isSilent: () => false, mayBeSilent: () => false },
    barredFor: () => new Set(),
  });
  const kindsAfterTick = (): string[] => {
    drains.tick();
    return pending.map(({ draft }) => draft.kind);
  };
  log.commit({ kind: 'drainBegin', node: 'n2', boot: undefined, deadlineMs: undefined });

  const death: Draft = { kind: 'memberDead', node: 'n3', boot: 1, accusers: ['n1'] };
  proposing.proposeOnce('memberDead', 'n3', death);
  expect(kindsAfterTick()).toEqual(['memberDead']);
  // Without n3, the drained node has one of the last two copies.
  if (isApplied) log.commit(death);
  pending.pop()?.done();
  expect(kindsAfterTick()).toEqual(proposed);
});
