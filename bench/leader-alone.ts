import { Manager } from '../node/agents/controllers/manager.ts';
import { pastStates } from '../node/agents/model/inspection.ts';
import { ReplicaStore } from '../node/agents/replication/replica-store.ts';
import { restore } from '../node/agents/replication/restored.ts';
import { type Context, queuedBytes } from '../node/kernel/interface/context.ts';
import { Outbox } from '../node/kernel/interface/outbox.ts';
import { ReplicatedLog } from '../node/kernel/log/replicated-log.ts';
import type { Detector } from '../node/kernel/membership/detector.ts';
import { LoadBoard } from '../node/kernel/membership/load-board.ts';
import { defaultSettings, limits, logVersion } from '../node/kernel/model/settings.ts';
import { noModules } from '../node/kernel/registry.ts';
import type { ClusterState } from '../node/kernel/state/cluster-state.ts';
import type { Draft } from '../node/kernel/state/command.ts';
import type { NodeId, Profile } from '../node/kernel/wire/message.ts';
import { MemoryRows } from '../node/store/memory-rows.ts';

const passEveryMs = 200;
const joinsAtOnce = 1_000;
const roundsMax = 1_000_000;

/** Processor time of this thread so far, ms. */
export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

const profileOf = (name: string, site = 'default'): Profile => ({
  name,
  addresses: [],
  site,
  capabilities: [],
  admin: '',
  agentsMax: limits.agentsMax,
});

const joinOf = (node: NodeId, site?: string): Draft => ({
  kind: 'memberJoin',
  node,
  boot: 1,
  start: 'start',
  profile: { ...profileOf(node, site), name: node.replace(/\.+$/, ''), logVersion },
});

/** No member is ever suspected: a death is put into the log directly. */
const trustingDetector = {
  accusers: () => [],
  suspected: () => [],
  isSuspect: () => false,
  standIn: () => {},
} as Pick<Detector, 'accusers' | 'suspected' | 'isSuspect' | 'standIn'> as Detector;

/**
 * The log and the control loops of a leader, without network, disk and agents' code. The other members exist only in its
 * state, and report once, without delay, that a placement is active and all its replicas have the state.
 */
export class LeaderAlone {
  readonly state: ClusterState;
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #manager: Manager;
  #placedAgents: string[] = [];

  /** The processor time of each turn, ms: a node handles no event meanwhile. */
  readonly turnsMs: number[] = [];

  /** `idOf`: the id of a member by its number, from 1. */
  constructor(nodes: number, idOf = (number: number): NodeId => `node-${number}`) {
    const self = idOf(1);
    const context: Context = {
      self,
      boot: 1,
      start: 'start',
      profile: profileOf(self),
      modules: noModules,
      queuedBytes: queuedBytes(),
      pastStates: pastStates(),
      settings: { ...defaultSettings, rebalanceEveryMs: 0, votersMax: 1 },
      out: new Outbox(),
      random: () => 0.5,
      nowMs: 0,
      wallMs: 0,
    };
    const restored = restore(new Map());
    const log = new ReplicatedLog(context, restored.log, {
      applied: ({ kind, agents }) => void (kind === 'agentPlaced' && this.#placedAgents.push(...agents)),
      snapshotInstalled: () => {},
      leadershipChanged: () => {},
      leaderReady: () => {},
      siteLinked: () => {},
    });
    // As learners, the other members would have to answer heartbeats. So only the control loops get to know of them.
    log.changeConfiguration = (configuration) => {
      log.raft.configuration = () => configuration;
      return true;
    };
    this.#context = context;
    this.#log = log;
    this.state = log.state;
    this.#manager = new Manager({
      context,
      log,
      detector: trustingDetector,
      loads: new LoadBoard(context),
      replicaStore: new ReplicaStore(context, new MemoryRows(), restored, {
        isOver: () => false,
        roomBytes: () => Number.POSITIVE_INFINITY,
        placementOf: () => undefined,
      }),
      branches: { branchesAt: () => [] },
      loadOfTarget: () => undefined,
    });
    log.foundCluster('cluster', [self], () => {});
    this.#settle();
    for (let n = 1; n <= nodes; n++) {
      log.propose(joinOf(idOf(n)));
      if (n % joinsAtOnce === 0) this.#settle();
    }
    this.#settle();
  }

  get snapshotBytes(): number {
    return this.#log.raft.snapshotBytes;
  }

  join(node: NodeId, site?: string): void {
    this.#decide(joinOf(node, site));
  }

  /** Deploys agents, and returns when all of them are active. */
  deploy(count: number): void {
    for (let left = count; left > 0; left -= limits.deployCountMax) {
      const base = 'agent';
      const spec = { agentType: 'type', source: 'source', strategy: 'least_loaded', capabilities: [], holders: 3 };
      const names = { request: undefined, name: undefined, base, count: Math.min(left, limits.deployCountMax) };
      this.#decide({ kind: 'agentsCreate', ...spec, ...names });
    }
  }

  /** Declares a member dead, and returns when its agents are active elsewhere and its replicas are replaced. */
  lose(node: NodeId): void {
    this.#decide({ kind: 'memberDead', node, boot: 1, accusers: [] });
    this.idle(this.#context.settings.holderGraceMs + Math.max(passEveryMs, this.state.members.size / 2));
  }

  /** Commits a command, and all decisions that follow from it at once. */
  #decide(draft: Draft): void {
    this.#log.propose(draft);
    this.#settle();
  }

  /** Lets time pass, with all passes of the control loops that are due. */
  idle(forMs: number): void {
    for (let passedMs = 0; passedMs < forMs; passedMs += passEveryMs) {
      this.#context.nowMs += passEveryMs;
      this.#settle();
    }
  }

  #answerAsHost(agent: string): void {
    const { host = '', epoch = 0, holders = [] } = this.state.agents.get(agent)?.placement ?? {};
    const steps = holders.map((node) => ({ node, known: true, epoch, sequence: 0, ageMs: 0, keepsPace: true }));
    const { scheduler, holders: board } = this.#manager.term;
    scheduler.onCopied(host, agent, epoch);
    board.onReport(host, { agents: [{ agent, epoch, sequence: 0, sealing: false, holders: steps }] });
  }

  #settle(): void {
    const { out } = this.#context;
    for (let round = 0; round < roundsMax; round++) {
      const before = this.state.index;
      const startMs = threadCpuMs();
      this.#log.tick();
      this.#manager.reconcile();
      for (const agent of this.#placedAgents.splice(0)) this.#answerAsHost(agent);
      this.#log.flush();
      this.turnsMs.push(threadCpuMs() - startMs);
      const written = out.take().findLast((effect) => effect.type === 'persist');
      if (written !== undefined) out.persisted(written.id);
      else if (this.state.index > before) continue;
      // A single voter has no deadlines but those of a snapshot in progress.
      else if (this.#log.deadlineMs() === Number.POSITIVE_INFINITY) return;
      else this.#context.nowMs = this.#log.deadlineMs();
    }
    throw new Error('The leader never stops deciding.');
  }
}
