import { hasDiverged } from '../../node/agents/model/branch.ts';
import { compareSteps } from '../../node/agents/replication/step-log.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { LedgerAgent } from '../world/oracle/ledger.ts';
import { because, epochOf, refused } from './observations.ts';
import { MarkTable, type Scene } from './table.ts';

/** Whether the last placement of an agent never became active. */
const isInactive = ({ placement, active }: Partial<LedgerAgent> = {}): boolean =>
  placement !== undefined && placement.epoch !== active?.epoch;

/** Whether an operator accepted the loss of an agent that has not been placed since. */
const isGivenUp = ({ placement, wentOnAt = 0 }: Partial<LedgerAgent> = {}): boolean =>
  (placement?.epoch ?? 0) < wentOnAt;

/** Whether a node, or any node if none is given, runs the last active epoch of an agent. */
function runs({ world, ledger }: Scene, agent: string, node?: NodeId): boolean {
  const epoch = ledger.agents.get(agent)?.active?.epoch;
  return world.instances().some((it) => it.agent === agent && it.epoch === epoch && (node ?? it.node) === it.node);
}

/** Placement, recovery, fencing and deletion of agents. */
export const agentMarks = new MarkTable()
  .mark('leader-died-before-it-placed-the-agents-of-the-dead', 'The leader died with agents placed on a dead host.')
  .on('leader ended', (_, { ledger: { agents, members } }) =>
    [...agents.values()].some(({ placement }) => placement && members.get(placement.host)?.membership !== 'alive'),
  )

  .mark('recovery-timed-out', 'A placement did not become active in time and was decided anew.')
  .on('agentPlaced', because(/^its recovery did not end in time$/))
  .mark('given-up-by-its-host', 'A host gave an agent up, and the agent was placed anew.')
  .on('agentPlaced', because(/^its host gave it up/))
  .mark('crash-loop-went-on-at-another-host', 'An agent kept failing at one host, and then at the next.')
  .on('agentCrashLooping', ({ agent, epoch }, { last }) => {
    const before = last('agentCrashLooping', agent, 'agentHealed', 'agentDeleted');
    return before && before.it.epoch !== epoch;
  })
  .mark('recovery-begun-anew-three-times', 'A recovery was itself recovered, three times in a row.')
  .on('agentPlaced', ({ agent }, { ledger }) => {
    const { createdAt = 0, active } = ledger.agents.get(agent) ?? {};
    const isLater = ([key, { epoch }]: [string, { epoch: number }]): boolean =>
      key.startsWith(`${agent}#`) && epoch > (active?.epoch ?? createdAt);
    return [...ledger.placements].filter(isLater).length >= 3;
  })
  .mark('moved-agent-lost-its-new-host', 'An agent that an operator moved was placed anew before it was active there.')
  .on('agentPlaced', ({ agent }, { ledger, last }) => {
    return isInactive(ledger.agents.get(agent)) && last('agentPlaced', agent)?.it.reason === 'moved by an operator';
  })
  .mark('checkpoint-of-an-older-epoch-passed-over', 'Holders had steps of different epochs in one recovery.')
  .remember('received sealed', (it) => it.granted && it.kept !== undefined && epochOf(it))
  .on('received sealed', ({ agent, epoch, granted, kept }, { ledger, last }) => {
    const other = last('received sealed', epochOf({ agent, epoch }))?.it.kept;
    return granted && kept && other && other.epoch !== kept.epoch && ledger.placement(agent, epoch);
  })
  .mark('agent-of-a-lost-machine-recovered', 'An agent became active again whose last host was lost with its disk.')
  .on('agentActive', ({ agent }, { ledger, world }) => world.gone.has(ledger.agents.get(agent)?.active?.host ?? ''))
  .mark('no-node-could-take-it', 'An agent had to wait because no node could take it.')
  .on('agentPending')
  .mark('made-room-for-another', 'An agent was preempted by a more important one.')
  .on('agentPlaced', ({ gaveWay }) => gaveWay)

  .mark('went-on-in-the-middle-of-a-task', 'An agent got other holders, and its code went on with its current task.')
  .on('agentWentOn', ({ busy }) => busy)
  .mark('learner-had-the-rows', 'A node copied the rows of a running agent before it counted as a replica.')
  .on('sent holdersReport', ({ agents }) => agents.some(({ learners }) => learners?.steps.some(({ known }) => known)))
  .mark('host-died-while-its-holders-changed', 'A host died while the holders of its agent were being changed.')
  .remember('agentPlaced', ({ agent, host }, { ledger }) => {
    const record = ledger.agents.get(agent);
    return record?.active?.host === host && !isInactive(record) && `holders of ${agent}`;
  })
  .on('ended', (node, { ledger, last }) =>
    [...ledger.agents].some(([agent, record]) => {
      const change = last('agentPlaced', `holders of ${agent}`)?.it;
      return isInactive(record) && change?.host === node && change.epoch === record.placement?.epoch;
    }),
  )

  .mark('deposed-by-a-read', 'A holder told a host that it is out of date when the host wanted to read.')
  .on('sent confirmed', ({ standing }) => !standing)
  .mark('sealed-while-the-old-host-ran-a-task', 'A holder was sealed for a new host while the old one ran a task.')
  .on('sent sealed', ({ agent, epoch, granted }, { world }) => {
    return granted && world.instances().some((it) => it.agent === agent && it.epoch < epoch && it.task !== undefined);
  })
  .mark('old-host-began-a-task-after-the-new-one', 'An old host began a task when a newer epoch had run one already.')
  .remember('effect runTask', ({ agent }) => agent)
  .on('effect runTask', ({ agent, epoch }, { last }) => (last('effect runTask', agent)?.it.epoch ?? 0) > epoch)
  .mark('active-when-its-host-was-dead', 'An epoch became active when the machine of its host was off already.')
  .on('agentActive', ({ host }, { isUp }) => !isUp(host))

  .mark('loss-accepted-while-the-old-host-ran', 'An operator let an agent go on while its old host still ran it.')
  .on('agentRecovered', ({ agent }, scene) => runs(scene, agent))
  .mark('old-host-answered-after-the-loss', 'The old host answered a task after an operator had let the agent go on.')
  .on('sent taskAnswer', ({ agent, ok, branch }, scene) => {
    return ok && branch === undefined && isGivenUp(scene.ledger.agents.get(agent)) && runs(scene, agent, scene.node);
  })
  .on('answered', ({ operation, outcome }, scene) => {
    const agent = operation.type === 'task' && outcome.ok ? operation.agent : '';
    return isGivenUp(scene.ledger.agents.get(agent)) && runs(scene, agent, scene.node);
  })
  .mark('loss-waited-out', 'After an accepted loss, an agent was placed only when every old host had to have stopped.')
  .on('agentPlaced', ({ agent }, { nowMs, last }) => {
    const loss = last('agentRecovered', agent, 'agentPlaced');
    return loss && nowMs - loss.atMs >= defaultSettings.hostSilentMs;
  })
  .mark('old-host-said-that-it-stopped', 'The old host of an agent told the leader that it no longer runs the agent.')
  .on('received fenceOver')
  .mark('leader-changed-between-loss-and-placement', 'The leader changed between an accepted loss and the placement.')
  .on('leaderElected', (_, { ledger }) => [...ledger.agents.values()].some(isGivenUp))
  .mark('loss-refused-as-the-checkpoint-changed', 'An operator could not accept a loss: the checkpoint had changed.')
  .on('answered', refused('recoverAgent', 'checkpointChanged'))
  .mark('loss-refused-as-enough-came-back', 'An operator could not accept a loss: too few holders were lost.')
  .on('answered', refused('recoverAgent', 'agentNotStuck'))
  .mark('leftover-told', 'A node came back with steps of an agent that an operator had given up.')
  .on('agentLeftover')

  .mark('deleted-during-a-recovery', 'An agent was deleted while its placement was not active yet.')
  .on('agentDeleted', ({ agent }, { ledger }) => isInactive(ledger.agents.get(agent)))
  .mark('gone-while-a-holder-was-down', 'A deleted agent was gone although one of its holders was off.')
  .on('agentGone', ({ agent }, { last, ledger, isUp }) => {
    const epoch = last('agentActive', agent)?.it.epoch ?? 0;
    return ledger.placement(agent, epoch)?.holders.some((replica) => !isUp(replica));
  })
  .mark('name-taken-again', 'An agent was deployed under the name of one that is gone.')
  .on('agentsCreated', ({ agents = [] }, { last }) => agents.some((agent) => last('agentGone', agent)));

/** Planned migrations and rollouts of new code, and faults during them. */
export const moveMarks = new MarkTable()
  .mark('left-a-degraded-node', 'An agent was moved away from a node that looked unhealthy.')
  .on('migrationBegun', because(/is degraded$/))
  .mark('move-refused-during-a-recovery', 'An operator could not move an agent that was being moved or recovered.')
  .on('answered', refused('migrate', 'agentBusyMoving'))
  .mark('migration-cancelled', 'An operator cancelled a move before the agent was switched over.')
  .on('migrationCancelled')
  .mark('migration-cancelled-too-late', 'An operator could not cancel a move: the agent had been switched over.')
  .on('answered', refused('cancelMigration', 'migrationSwitched'))
  .mark('target-not-prepared-in-time', 'A planned move failed because its target was not prepared in time.')
  .on('migrationFailed', because(/was not prepared in time$/))
  .mark('switched-after-a-long-task', 'An agent was switched over after a task for which its leader had to wait.')
  .remember('received holdersReport', ({ agents }) => agents.flatMap((it) => (it.movesAfter ? it.agent : [])))
  .on('agentPlaced', ({ agent, migration }, { last }) => {
    return migration !== undefined && last('received holdersReport', agent, 'migrationBegun', 'agentPlaced');
  })
  .mark('leader-changed-while-preparing', 'A leader switched an agent over whose move an earlier leader had begun.')
  .on('agentPlaced', ({ agent, migration }, { ledger: { term }, last }) => {
    return migration !== undefined && (last('migrationBegun', agent)?.term ?? term) < term;
  })

  .mark('rollout-went-on-without-an-agent', 'A rollout went on without an agent that had not answered for long.')
  .on('rolloutLeft')
  .mark('rolled-back-at-the-start', 'A rollout was rolled back because the new version could not start.')
  .on('rolloutTurned', because(/^its module cannot be used/))
  .mark('rolled-back-at-migrate', 'A rollout was rolled back because the new version could not migrate the state.')
  .on('rolloutTurned', because(/cannot be migrated/))
  .mark('rolled-back-because-of-tasks', 'A rollout was rolled back because agents of the new version crashed in tasks.')
  .on('rolloutTurned', because(/^it .*: it is broken/))
  .mark('rolled-back-as-it-refused-its-tasks', 'A rollout was rolled back because the new version refused all tasks.')
  .on('rolloutTurned', because(/^it did no task in .*: it takes no task/))
  .mark('rolled-back-as-its-tasks-had-no-end', 'A rollout was rolled back because tasks of the new version hung.')
  .on('rolloutTurned', because(/^it .*: it did not answer task/))
  .mark('rolled-back-by-an-operator', 'An operator cancelled a rollout.')
  .on('rolloutTurned', because(/^an operator cancelled it$/))
  .mark('new-version-could-not-be-prepared', 'A rollout was rolled back because no node could prepare the new version.')
  .on('rolloutTurned', because(/^no thread/))
  .mark('agent-stayed-on-a-version', 'An agent stayed on the new version because it had no way back.')
  .on('rolloutEnded', ({ stays }) => stays.length > 0)
  .mark('state-brought-back', 'A state that a new version had written was converted back for an older one.')
  .remember('effect startAgent', (it) => it.change?.newer !== undefined && epochOf(it))
  .on('agentActive', (it, { last }) => last('effect startAgent', epochOf(it)))
  .mark('leader-changed-during-a-rollout', 'A leader ended a rollout that an earlier leader had begun.')
  .on('rolloutEnded', ({ type }, { ledger: { term }, last }) => (last('rolloutBegun', type)?.term ?? term) < term);

const isPicky = (agent: string): boolean => agent.startsWith('picky-');
const offerOf = ({ world }: Scene, node: NodeId) => world.host(node).profile.offer;

/** Whether an agent with constraints gets another host. */
function changesHost({ agent, host }: { agent: string; host: NodeId }, { ledger }: Scene): boolean {
  return isPicky(agent) && (ledger.agents.get(agent)?.placement?.host ?? host) !== host;
}

/** Agents with constraints, and nodes with taints. */
export const placementMarks = new MarkTable()
  .mark('moved-to-a-tainted-node', 'An agent got another host, whose taint it tolerates.')
  .on('agentPlaced', (it, scene) => changesHost(it, scene) && offerOf(scene, it.host)?.taints.length)
  .mark('moved-to-a-dedicated-node', 'An agent got another host, which is dedicated to its type.')
  .on('agentPlaced', (it, scene) => changesHost(it, scene) && offerOf(scene, it.host)?.dedicated.length)
  .mark('move-refused-by-a-constraint', 'An operator wanted to move an agent with constraints to an unsuitable node.')
  .on('answered', (it) => {
    const { operation } = it;
    return operation.type === 'migrate' && isPicky(operation.agent) && refused('migrate', 'nodeNotEligible')(it);
  })
  .mark('placed-after-constraints-held-it-up', 'An agent with constraints was placed after no node could take it.')
  .on('agentPlaced', ({ agent }, { ledger }) => isPicky(agent) && ledger.agents.get(agent)?.wasPending)
  .mark('gang-had-no-room', 'Agents that are placed together waited, as there was no room for all of them.')
  .on('agentPending', because(/^there is no room for all/))
  .mark('preempted-for-a-constraint', 'An agent with constraints preempted another one.')
  .on('agentPlaced', ({ agent, gaveWay }) => isPicky(agent) && gaveWay)
  .mark('moved-for-its-group', 'An agent began to move because its host did not meet the new needs of its group.')
  .on('migrationBegun', because(/^the requirements of group .* have changed$/))
  .mark('group-command-was-stale', 'A command for a group was refused because it expected another number of agents.')
  .on('answered', ({ outcome }) => !outcome.ok && outcome.error.code === 'groupChanged')
  .mark('branch-with-constraints-on-another-node', "A branch with constraints began on another node than its agent's.")
  .on('branchBegan', ({ agent }, scene) => changesHost({ agent, host: scene.node }, scene));

const replicaOf = ({ agent }: { agent: string }, { node }: Scene): string => `${node} ${agent}`;

/** The logs of replicas, copies of their rows, and repairs. */
export const stateMarks = new MarkTable()
  .mark('abandoned-tail-dropped', 'A replica dropped steps that the host of a later epoch did not have.')
  .remember('replica changed', (it, scene) => it.step !== undefined && replicaOf(it, scene))
  .on('replica changed', (it, scene) => {
    const previous = it.step?.entries[0]?.previous;
    const before = previous && scene.last('replica changed', replicaOf(it, scene))?.it.step;
    return before && compareSteps(previous, before) < 0;
  })
  .mark('new-host-took-steps-with-the-seal', 'A new host was behind, and got the entries that it lacked with a seal.')
  .on('received sealed', ({ entries }) => entries[0]?.previous)
  .mark('rows-copied-while-steps-went-on', 'A copy of rows went on at a later position than it had begun at.')
  .remember('sent stateFetch', replicaOf)
  .on('sent stateFetch', (it, scene) => {
    const before = scene.last('sent stateFetch', replicaOf(it, scene))?.it.position;
    return before && compareSteps(it.position, before) > 0;
  })
  .mark('copy-kept-equal-ranges', 'A copy of rows compared ranges that the replica had already.')
  .on('sent stateFetch', ({ ranges }) => ranges.length > 1)
  .mark('copy-went-on-from-another-node', 'A replica began to copy from another node while its copy was incomplete.')
  .on('sent stateFetch', (it, scene) => {
    const before = scene.last('sent stateFetch', replicaOf(it, scene), 'replica changed');
    return before && before.peer !== scene.peer;
  })
  .mark('started-with-an-incomplete-replica', 'A program that started found a copy of rows that was not complete.')
  .on('started', (_, { node, world }) => {
    const { replicas } = world.host(node).disk;
    return replicas.agents().some((agent) => replicas.get(agent)?.isComplete === false);
  })
  .mark('incomplete-replica-sealed', 'A recovery sealed a replica that was being copied or repaired.')
  .on('sent sealed', ({ isIncomplete }) => isIncomplete)
  .mark('damaged-replica-repaired', 'A replica found its rows damaged, and got those of another one.')
  .remember('replicaDamaged', replicaOf)
  .on('replica changed', (it, scene) => it.step && scene.last('replicaDamaged', replicaOf(it, scene)));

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
      return parts.some((part) => hasDiverged(part, record.numbers));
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
