import { isApart } from '../../node/agents/model/branch.ts';
import { because } from './observations.ts';
import { MarkTable } from './table.ts';

const branchOf = ({ agent, branch }: { agent: string; branch: string }): string => `${agent}~${branch}`;

/** Partitions without a majority, and the reconciliation of the branches afterwards. */
export const branchMarks = new MarkTable()
  .remember('branchBegan', branchOf)
  .mark('branch-moved-within-its-side', 'A branch went on under a new host of the same side.')
  .on('branchBegan', (it, { elsewhere }) => elsewhere('branchBegan', branchOf(it)))
  .mark('branch-kept-by-more', 'A branch that ran went on at the same host with more keepers than before.')
  .on('branchBegan', (it, { here }) => {
    const before = here('branchBegan', branchOf(it));
    return before && it.keepers.length > before.it.keepers.length;
  })
  .mark('side-split-again', 'A branch went on under another host while the one before still ran somewhere.')
  .on('branchBegan', (it, { elsewhere, isUp }) => {
    const before = elsewhere('branchBegan', branchOf(it));
    return before && isUp(before.node);
  })
  .mark('parts-of-a-branch-met', 'Two parts of a branch met, and one went on without the keepers of the other.')
  .remember('received autonomy', (_, { node, peer }) => `${peer}>${node}`)
  .on('sent branchKeep', ({ record }, { node, nowMs, world, last }) =>
    world.nodes.some((peer) => {
      const heard = last('received autonomy', `${peer}>${node}`);
      if (record === undefined || heard === undefined || nowMs - heard.atMs > 500) return false;
      const parts = heard.it.branches.filter((part) => branchOf(part) === branchOf(record) && !part.runs);
      return parts.some((part) => isApart(part, record.numbers));
    }),
  )
  .mark('provisional-answer', 'A branch acknowledged a task of another node of its side.')
  .on('sent taskAnswer', ({ branch, refusal }) => branch !== undefined && refusal === '')
  .mark('branch-fast-forwarded', 'The history of a branch became that of the agent, as the majority had done nothing.')
  .on('branchEnded', ({ outcome }) => outcome === 'fastForwarded')
  .mark('branch-forked', 'A branch was kept as a fork beside the history of the majority.')
  .on('branchEnded', ({ outcome }) => outcome === 'forked')
  .mark('taken-in-by-an-earlier-host', 'A host found that the host before it had merged a branch already.')
  .on('branchEnded', because(/^an earlier host merged it$/))
  .mark('part-found-after-a-flood', 'A part of a branch became a fork, as the agent had forgotten the merged part.')
  .on('branchEnded', because(/^another part of it was merged, and the agent/))
  .mark('part-too-long-to-merge', 'A part of a branch became a fork, as it or the merged part had forgotten results.')
  .on('branchEnded', because(/^another part of it was merged, and one of the two/))
  .mark('two-branches-of-one-agent', 'The log had two branches of one agent to be reconciled.')
  .on('branchFound', ({ agent, branch }, { ledger }) => {
    const open = ledger.branches.get(agent);
    return open !== undefined && open.size > 0 && !open.has(branch);
  })
  .mark('host-died-with-a-branch-to-be-reconciled', 'The host of an agent with a branch to be reconciled died.')
  .on('ended', (node, { ledger: { agents, branches } }) =>
    [...branches].some(([agent, open]) => open.size > 0 && agents.get(agent)?.active?.host === node),
  )
  .mark('leader-died-with-a-branch-to-be-reconciled', 'The leader died when the log had a branch to be reconciled.')
  .on('leader ended', (_, { ledger }) => [...ledger.branches.values()].some((open) => open.size > 0));
