import { keys } from '../../node/kernel/log/records.ts';
import { defaultSettings, limits } from '../../node/kernel/model/settings.ts';
import { joinsIn } from '../../node/kernel/state/command.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';
import { Node } from '../../node/node.ts';
import type { Checker } from '../engine/checker.ts';
import type { Plan } from '../faults/plan.ts';
import { AsInvited, Entitled, ShutOut, SoundKeys } from '../workloads/access/checkers.ts';
import { CustomStrategy, DeployedCode } from '../workloads/extensions/checkers.ts';
import { deploymentFor, type ExtensionSettings, installedOn } from '../workloads/extensions/extensions.ts';
import { MessageInTime } from '../workloads/messaging/workload.ts';
import { AsApplied, DrainedOnce } from '../workloads/operations/checkers.ts';
import { AllOrNone, AsDeclared, JustPreemption } from '../workloads/placement/checkers.ts';
import { Spread } from '../workloads/placement/spread.ts';
import { BranchQuota, KeptBranchQuota, KvQuota, TypeQuota } from '../workloads/quotas/checkers.ts';
import { ActiveRegistrant, AsRegistered, Leased, SameRegistrant } from '../workloads/registrants/checkers.ts';
import { KnownVersion } from '../workloads/upgrade/workload.ts';
import type { AcceptedLosses } from '../world/oracle/accepted-losses.ts';
import type { Eligibility } from '../world/oracle/eligibility.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { ProposalTimes } from '../world/oracle/ledger.ts';
import { entryOf } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';
import type { AcknowledgedByMajority, DurableRead } from './acknowledgements.ts';
import { MajorityOnly } from './acknowledgements.ts';
import { Bounded } from './bounds.ts';
import { DeletionSealed, GuardedDeletion, storedWorkOf } from './deletion.ts';
import { DurableBeforeSaid, OlderDisk, Startable } from './disks.ts';
import { Drained, HandedOver } from './drains.ts';
import { CopiedBeforeActive, EpochLineage, Fenced, FencingToken, SealedHolder } from './epochs.ts';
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
import type { OneLeaderPerTerm } from './raft.ts';
import { CommittedByMajority, ElectedByMajority, MatchedReply, SoundRelay } from './raft.ts';
import { KeptUntilSettled, MatchingParts, SameResults, SameState, WholeState } from './replicas.ts';
import { clusterStateIndexOf, SoundSnapshot, WholeSnapshot } from './snapshots.ts';
import { MessagesInOrder, OwnProgress, RecalledFirst, ResentOnce, RetryHasAge, TaskInTime } from './tasks.ts';
import { OneNumber, OneVersion, TurnedBack } from './versions.ts';

interface Judged {
  world: World;
  ledger: Ledger;
  eligibility: Eligibility;
  acceptedLosses: AcceptedLosses;
  plan: Plan;
  /** Checkers that other parts of the simulator query as well. */
  leaders: OneLeaderPerTerm;
  acknowledgements: AcknowledgedByMajority;
  reads: DurableRead;
  linearizable: Checker;
}

/** Returns the checkers that judge every run, after every step. */
export function checkersOf(judged: Judged): Checker[] {
  const { world, ledger, acceptedLosses, plan, leaders, acknowledgements, linearizable } = judged;
  const clockMs = (node: NodeId): number => world.clockMs(node);
  const read = (node: NodeId, key: string): Uint8Array | undefined => world.host(node).disk.read(key);
  const isOlder = (node: NodeId): boolean => world.host(node).disk.isOlder;
  const settings = { ...defaultSettings, ...plan.settings };
  const proposals = new ProposalTimes(
    () => world.nowMs,
    (index) => ledger.raftIndexOf(index),
  );
  world.watch(proposals);
  const times = { nowMs: () => world.nowMs, proposedMs: (index: number) => proposals.of(index) };
  const leader = (): NodeId | undefined => leaders.leader?.node;
  const hostOf = (node: NodeId): NodeId => world.credentials.of(node).host;
  const asInvited = new AsInvited(hostOf);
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
    ...(plan.isKeyless ? [] : [new SoundKeys(world.keys), new Entitled((node) => world.credentials.of(node))]),
    ...logCheckers(plan),
    new SoundRelay(),
    new MatchedReply(),
    new EnoughVoters(hostOf),
    new AnsweringVoters(clockMs),
    asInvited,
    new ShutOut(),
    new DurableBeforeSaid(read),
    new Drained(ledger, { nowMs: () => world.nowMs, read, isOlder, isLost: (node) => !world.nodes.includes(node) }),
    new HandedOver(ledger, clockMs, settings.leaveTimeoutMs),
    ...holderCheckers(ledger, judged.reads, isOlder),
    new SameResults({ running: () => world.running, read }),
    new DeletionSealed(ledger, { ...times, fenceMs: settings.fenceMs }),
    new GuardedDeletion(ledger, { ...times, workOf: (agent) => storedWorkOf(world, ledger, settings, agent) }),
    new Fenced(world, ledger, acceptedLosses),
    new Startable(world, (init) => new Node({ ...init, settings })),
    acknowledgements,
    ...placementCheckers(judged),
    ...(plan.extensions ? extensionCheckers(judged, plan.extensions) : []),
    ...(loses(plan) ? [] : [justlyDead(world, proposals)]),
    new HeardAlive({ ...times, leader, watchesAll: () => ledger.members.size <= settings.fullMeshMax }),
    new Readmitted(ledger.members, { ...times, leader }),
    new MajorityOnly(ledger, clockMs),
    new OneVersion(ledger),
    new TurnedBack((agent) => ledger.agents.get(agent)?.type),
    new FencingToken((node, agent, epoch) => world.host(node).runner?.token(agent, epoch)),
    ...taskCheckers(world, ledger, plan),
    new Bounded(world, settings),
    new MovedOnce(() => world.nowMs, settings.rebalanceCoolDownMs),
    ...(plan.workload.progressChance ? [new OwnProgress()] : []),
    ...(plan.registrants ? [new Leased(times)] : []),
    ...remoteAgentCheckers(plan),
    ...quotaCheckers(world, plan),
    ...(plan.upgrades ? [new KnownVersion(ledger.members)] : []),
    new OneNumber(ledger),
    ...(plan.spreadAgents ? [spread(world, ledger, asInvited)] : []),
    linearizable,
  ];
}

function logCheckers({ settings }: Plan): Checker[] {
  const commits = new CommittedByMajority();
  const wholeSnapshot = new WholeSnapshot((index) => commits.termAt(index), settings?.quotas);
  return [new SameLog(), new SoundSnapshot(clusterStateIndexOf), commits, wholeSnapshot];
}

const holderCheckers = (ledger: Ledger, reads: DurableRead, isOlder: (node: NodeId) => boolean): Checker[] => [
  new SealedHolder(ledger, isOlder),
  new EpochLineage(ledger),
  new CopiedBeforeActive(ledger),
  reads,
  new SameState(),
  new WholeState(),
  new MatchingParts(),
  new KeptUntilSettled(ledger),
];

const placementCheckers = ({ world, ledger, eligibility, plan }: Judged): Checker[] => [
  new SoundPlacement(ledger, eligibility),
  new SoundInstances(eligibility, (node) => world.host(node).runner?.instances() ?? []),
  ...(plan.picky ? [new AllOrNone(ledger, eligibility)] : []),
  ...(plan.picky || plan.extensions ? [new JustPreemption(ledger, eligibility)] : []),
  ...(plan.picky?.varying ? [asDeclared(plan.picky.varying.type, world, ledger, eligibility)] : []),
  ...(plan.inspector?.resends ? [new DrainedOnce((index) => ledger.raftIndexOf(index))] : []),
  ...(plan.inspector?.applyChance ? [new AsApplied(() => world.nowMs, plan.settings?.drainMovesMax)] : []),
];

const asDeclared = (group: string, world: World, ledger: Ledger, eligibility: Eligibility): Checker =>
  new AsDeclared({
    group,
    nowMs: () => world.nowMs,
    offered: (node) => eligibility.offered(node),
    raftIndexOf: (index) => ledger.raftIndexOf(index),
  });

const extensionCheckers = ({ world, ledger, leaders }: Judged, extensions: ExtensionSettings): Checker[] => [
  new DeployedCode(extensions, (node) => world.host(node).profile.capabilities),
  new CustomStrategy(ledger, {
    strategyOf(agent) {
      const deployment = deploymentFor(extensions, agent);
      return deployment?.type === 'scored' ? deployment.strategy : undefined;
    },
    hasStrategies: (node) => installedOn(extensions, world, node).hasStrategies,
    leader: () => leaders.leader?.node,
  }),
];

const taskCheckers = (world: World, ledger: Ledger, plan: Plan): Checker[] => [
  new TaskInTime((node) => world.clockMs(node)),
  new RecalledFirst(),
  new RetryHasAge(),
  // Hardly a result is forgotten before its answer arrives, unless the deduplication window is short.
  ...(plan.settings?.resultsMax === undefined ? [] : [new ResentOnce((node) => world.clockMs(node))]),
  new MessagesInOrder(ledger),
  // Only desks give deadlines to messages for other agents.
  ...(plan.desks?.optionsChance ? [messageInTime(world)] : []),
];

function quotaCheckers(world: World, { settings: { quotas = limits } = {}, fillers }: Plan): Checker[] {
  const { branchesKeptMax: keptMax = limits.branchesKeptMax, typesMax = limits.typesMax } = quotas;
  const hasFewBranches = quotas.branchesMax < limits.branchesMax;
  return [
    ...(fillers?.keys ? [new KvQuota(quotas)] : []),
    ...(typesMax < limits.typesMax ? [new TypeQuota(typesMax)] : []),
    ...(hasFewBranches ? [new BranchQuota(quotas.branchesMax)] : []),
    ...(keptMax < limits.branchesKeptMax ? [new KeptBranchQuota(keptMax, () => world.nowMs)] : []),
  ];
}

const messageInTime = (world: World): Checker =>
  new MessageInTime({
    clockMs: (node) => world.clockMs(node),
    wallMs: (node) => world.host(node).clock.wallMs(world.nowMs),
  });

const spread = (world: World, ledger: Ledger, asInvited: AsInvited): Checker =>
  new Spread(ledger, (node) => {
    const { profile } = world.host(node);
    return { ...profile, site: asInvited.siteOf(node) ?? profile.site };
  });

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

function remoteAgentCheckers({ registrants, workload }: Plan): Checker[] {
  return [
    ...(registrants?.remoteAgents ? [new ActiveRegistrant()] : []),
    ...(registrants?.scoresVary || registrants?.namesTargets ? [new SameRegistrant()] : []),
    ...(registrants?.offers ? [new AsRegistered(workload.remoteSpec)] : []),
  ];
}
