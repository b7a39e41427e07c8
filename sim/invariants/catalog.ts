import { keys } from '../../node/kernel/log/records.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { joinsIn } from '../../node/kernel/state/command.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';
import { Node } from '../../node/node.ts';
import type { Checker } from '../engine/checker.ts';
import type { Plan } from '../faults/plan.ts';
import type { AcceptedLosses } from '../world/oracle/accepted-losses.ts';
import type { Eligibility } from '../world/oracle/eligibility.ts';
import { type Ledger, ProposalTimes } from '../world/oracle/ledger.ts';
import { entryOf } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';
import { type AcknowledgedByMajority, type DurableRead, MajorityOnly } from './acknowledgements.ts';
import { Bounded } from './bounds.ts';
import { DeletionSealed, GuardedDeletion, storedWorkOf } from './deletion.ts';
import { DurableBeforeSaid, OlderDisk, Startable } from './disks.ts';
import { Drained, HandedOver } from './drains.ts';
import { CopiedBeforeActive, EpochLineage, Fenced, FencingToken, SealedReplica } from './epochs.ts';
import { SameLog } from './log.ts';
import {
  AnsweringVoters,
  EnoughVoters,
  HeardAlive,
  JustlyDead,
  KeptPledge,
  OneCluster,
  Readmitted,
} from './membership.ts';
import { MovedOnce, SoundInstances, SoundPlacement } from './placement.ts';
import { CommittedByMajority, ElectedByMajority, MatchedReply, type OneLeaderPerTerm, SoundRelay } from './raft.ts';
import { KeptUntilSettled, SameState } from './replicas.ts';
import { FoldedCommitted, IncompleteUncounted, SameRows } from './rows.ts';
import { clusterStateIndexOf, SoundSnapshot, WholeSnapshot } from './snapshots.ts';
import { DoneOnce, MessagesInOrder, RecalledFirst, TaskInTime } from './tasks.ts';
import { PacedTransfers } from './transfers.ts';
import { OneNumber, OneVersion, TurnedBack } from './versions.ts';

interface Judged {
  world: World;
  ledger: Ledger;
  proposals: ProposalTimes;
  eligibility: Eligibility;
  acceptedLosses: AcceptedLosses;
  plan: Plan;
  /** Checkers that other parts of the simulator query as well. */
  leaders: OneLeaderPerTerm;
  acknowledgements: AcknowledgedByMajority;
  reads: DurableRead;
}

/** Returns the checkers that judge every cluster, whatever its workloads. */
export function invariantsOf(judged: Judged): Checker[] {
  const { world, ledger, proposals, eligibility, acceptedLosses, plan, leaders, acknowledgements } = judged;
  const clockMs = (node: NodeId): number => world.clockMs(node);
  const read = (node: NodeId, key: string): Uint8Array | undefined => world.host(node).disk.read(key);
  const replicaOn = (node: NodeId, agent: string) => world.host(node).disk.replicas.get(agent);
  const isOlder = (node: NodeId): boolean => world.host(node).disk.isOlder;
  const settings = { ...defaultSettings, ...plan.settings };
  const times = { nowMs: () => world.nowMs, proposedMs: (index: number) => proposals.of(index) };
  const leader = (): NodeId | undefined => leaders.leader?.node;
  const hostOf = (node: NodeId): NodeId => world.credentials.of(node).host;
  return [
    leaders,
    new ElectedByMajority(read),
    new OneCluster(),
    new KeptPledge(read),
    new OlderDisk({
      isOlder,
      startIn: (index, joiner) => {
        const found = world.nodes
          .map((node) => read(node, keys.entry(ledger.raftIndexOf(index))))
          .find((entry) => entry !== undefined);
        return found && joinsIn([entryOf(found)], modules).find(({ node }) => node === joiner)?.start;
      },
    }),
    ...logCheckers(plan),
    new SoundRelay(),
    new MatchedReply(),
    new EnoughVoters(hostOf),
    new AnsweringVoters(clockMs),
    new DurableBeforeSaid(read),
    new Drained(ledger, {
      nowMs: () => world.nowMs,
      replicaOn,
      isOlder,
      isLost: (node) => !world.nodes.includes(node),
    }),
    new HandedOver(ledger, clockMs, settings.leaveTimeoutMs),
    ...replicaCheckers(ledger, judged.reads, isOlder),
    new SameRows(world),
    new DeletionSealed(ledger, { ...times, fenceMs: settings.fenceMs }),
    new GuardedDeletion(ledger, { ...times, workOf: (agent) => storedWorkOf(world, ledger, agent) }),
    new Fenced(world, ledger, acceptedLosses),
    new Startable(world, (init) => new Node({ ...init, settings })),
    acknowledgements,
    new SoundPlacement(ledger, eligibility),
    new SoundInstances(eligibility, (node) => world.host(node).runner?.instances() ?? []),
    ...(loses(plan) ? [] : [justlyDead(world, proposals)]),
    new HeardAlive({ ...times, leader, watchesAll: () => ledger.members.size <= settings.fullMeshMax }),
    new Readmitted(ledger.members, { ...times, leader }),
    new MajorityOnly(ledger, clockMs),
    new OneVersion(ledger),
    new TurnedBack((agent) => ledger.agents.get(agent)?.type),
    new FencingToken((node, agent, epoch) => world.host(node).runner?.token(agent, epoch)),
    ...taskCheckers(world, ledger, plan),
    new Bounded(world, settings),
    new PacedTransfers(() => world.nowMs, settings),
    new MovedOnce(() => world.nowMs, settings.rebalanceCoolDownMs),
    new OneNumber(ledger),
  ];
}

function logCheckers({ settings }: Plan): Checker[] {
  const commits = new CommittedByMajority();
  const wholeSnapshot = new WholeSnapshot((index) => commits.termAt(index), settings?.quotas);
  return [new SameLog(), new SoundSnapshot(clusterStateIndexOf), commits, wholeSnapshot];
}

const replicaCheckers = (ledger: Ledger, reads: DurableRead, isOlder: (node: NodeId) => boolean): Checker[] => [
  new SealedReplica(ledger, isOlder),
  new EpochLineage(ledger),
  new CopiedBeforeActive(ledger),
  reads,
  new SameState(),
  new FoldedCommitted(ledger),
  new IncompleteUncounted(),
  new KeptUntilSettled(ledger),
];

const taskCheckers = (world: World, ledger: Ledger, plan: Plan): Checker[] => [
  new TaskInTime((node) => world.clockMs(node)),
  new RecalledFirst(),
  // A scenario may let ids expire.
  ...((plan.settings?.chosenIdsKeptMs ?? plan.settings?.madeIdsKeptMs) === undefined ? [new DoneOnce()] : []),
  new MessagesInOrder(ledger),
];

const justlyDead = (world: World, proposals: ProposalTimes): Checker =>
  new JustlyDead({
    nowMs: () => world.nowMs,
    proposedMs: (index) => proposals.of(index),
    isRunning: (node) => world.host(node).state === 'running',
    reaches: (from, to) => world.network.reaches(from, to),
  });

/** Whether messages are lost or late in the whole run, so that a node may seem to be dead at any time. */
const loses = ({ network, processor }: Plan): boolean =>
  (network.lossChance ?? 0) > 0 || (network.reorderChance ?? 0) > 0 || processor !== undefined;
