import { majorityOf } from '../../../consensus/quorum.ts';
import { movesOf } from '../../../node/features/sites/state.ts';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import { recoveryQuorumOf } from '../../../node/kernel/model/quorum.ts';
import type { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { partlyReached } from '../../invariants/settled.ts';
import { livingOutside } from '../../world/demand.ts';
import { backupWorkload } from '../backup/workload.ts';
import { branchesWorkload } from '../branches/workload.ts';
import { deploymentFor } from '../extensions/extensions.ts';
import { setOf } from '../placement/picky-sets.ts';
import type { Parted } from './checkers/links.ts';
import type { NamedSimulation } from './clusters.ts';
import { envoyAt } from './operators.ts';
import type { Parting } from './parting.ts';
import { isScarce } from './settings.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

/** What home's log says of a move. */
export interface MoveEvent {
  index: number;
  phase: unknown;
  site: unknown;
  agent: unknown;
  direction: unknown;
  text: string;
}

/** The moves between home and its sites, according to the entries of home's log. */
export class LoggedMoves {
  /** The last event of each move, by its id. */
  readonly #moves = new Map<unknown, MoveEvent>();
  /** The last commit of a move, by its agent. */
  readonly #commits = new Map<unknown, MoveEvent>();

  onEntry({ index, kind, text, details: { move, phase, site, agent, direction } }: Report): void {
    const event = { index, phase, site, agent, direction, text };
    if (phase !== undefined && index > (this.#moves.get(move)?.index ?? 0)) this.#moves.set(move, event);
    if (kind === 'siteMoveCommitted' && index > (this.#commits.get(agent)?.index ?? 0)) this.#commits.set(agent, event);
  }

  /** Notes the open moves of a survivor's log. Their events may be in its snapshot, and are then never reported. */
  continueFrom(state: ClusterState): void {
    const { index } = state;
    const siteMoves = movesOf(state);
    for (const { id, phase, site, agent, direction } of siteMoves.open)
      this.#moves.set(id, { index, phase, site, agent, direction, text: `the move of ${agent} is ${phase}` });
  }

  /** The last event of each move, in the order in which the moves began. */
  get latest(): MoveEvent[] {
    return [...this.#moves.values()];
  }

  /** The last event of each move that has not ended. */
  get open(): MoveEvent[] {
    return this.latest.filter(({ phase }) => phase !== 'done' && phase !== 'failed' && phase !== 'unknown');
  }

  lastCommitOf(agent: string): MoveEvent | undefined {
    return this.#commits.get(agent);
  }
}

export interface ExcusesInit {
  all: SitesWorld<NamedSimulation>;
  moves: LoggedMoves;
  parting: Parting;
  parted: Parted;
  /** The site whose WAN stays broken at present. */
  brokenSite(): Cluster | undefined;
}

/** Decides which agents and moves owe no progress while minorities or a WAN stay broken, or for lack of capacity. */
export class Excuses {
  readonly #init: ExcusesInit;

  constructor(init: ExcusesInit) {
    this.#init = init;
  }

  /** Whether an agent never leaves its cluster, whose own checkers decide if it has to run. */
  isJudgedInPlace(agent: string): boolean {
    const { home, clusters } = this.#init.all;
    const { plan } = home;
    if (plan.extensions && deploymentFor(plan.extensions, agent)) return true;
    if (clusters.some((cluster) => cluster.plan.fillers && cluster.participantsAgents.includes(agent))) return true;
    if (plan.picky && setOf(plan.picky, agent)) return true;
    return (
      home.of(backupWorkload).copies().includes(agent) ||
      home.of(branchesWorkload).load?.agents.includes(agent) === true
    );
  }

  /** Whether the last move that home has committed took a roamer to the site whose WAN is broken. */
  isAway(agent: string): boolean {
    const { moves, brokenSite } = this.#init;
    const { site, direction } = moves.lastCommitOf(agent) ?? {};
    return direction === 'out' && site === brokenSite()?.name;
  }

  /** Whether a move waits for the broken WAN. Only an aborted move to the site leaves the agent free to move again. */
  isMoving(agent: string): boolean {
    const { moves, brokenSite } = this.#init;
    const waits = ({ phase, direction }: MoveEvent): boolean =>
      phase !== 'done' && phase !== 'failed' && (phase !== 'aborting' || direction === 'in');
    return moves.latest.some((move) => move.agent === agent && move.site === brokenSite()?.name && waits(move));
  }

  /** Whether an agent cannot run by design, since most of its replicas stay broken or no node can take it. */
  isStranded(agent: string): boolean {
    return this.#lacksState(agent) || this.#lacksCapacity(agent);
  }

  #lacksState(agent: string): boolean {
    const { all } = this.#init;
    const lacks = (cluster: NamedSimulation): boolean => {
      const record = cluster.ledger.agents.get(agent);
      return record !== undefined && !cluster.losses.isReachable(record, new Set(all.nodesOf(cluster)));
    };
    return all.majorities.size > 0 && all.clusters.some(lacks);
  }

  /**
   * Whether an agent runs on no healthy node of its cluster, and none of these can take it. A second copy ends this
   * excuse, unless it is behind the broken WAN: a move must drop a copy that has found no capacity.
   */
  #lacksCapacity(agent: string): boolean {
    const { all, brokenSite } = this.#init;
    if (all.majorities.size === 0 && !isScarce(all.home.plan.remoteSites)) return false;
    const places = all.clusters.filter(({ ledger }) => ledger.agents.has(agent));
    const [cluster, other] = places.length > 1 ? places.filter((place) => place !== brokenSite()) : places;
    if (cluster === undefined || other !== undefined) return false;
    const nodes = new Set(all.nodesOf(cluster));
    if (cluster.isEligible(agent, nodes)) return false;
    return !cluster.world.instances().some((one) => one.agent === agent && nodes.has(one.node));
  }

  /**
   * Whether too few replicas of an agent live. Its tasks wait until the leader replaces the dead after `holderGraceMs`.
   */
  lacksReplicas(agent: string): boolean {
    return this.#init.all.clusters.some(({ ledger }) => {
      const holders = ledger.agents.get(agent)?.placement?.holders;
      const isAlive = (node: string): boolean => ledger.members.get(node)?.membership === 'alive';
      return holders !== undefined && holders.filter(isAlive).length < majorityOf(holders.length);
    });
  }

  /** Whether a cluster has yet to notice that a member is isolated, and so may choose it as a replica. */
  hasUnnoticedLoss(): boolean {
    const { all } = this.#init;
    return all.clusters.some((cluster) => {
      const nodes = all.nodesOf(cluster);
      const heard = partlyReached(cluster.world, nodes);
      return livingOutside(cluster.ledger, nodes).some((node) => !heard.includes(node));
    });
  }

  /**
   * Whether a cluster that an agent has left keeps its name taken, since the replicas there stay broken and unsealed.
   */
  isNameHeld(agent: string): boolean {
    const { all } = this.#init;
    return all.clusters.some((cluster) => {
      const { holders = [], isGone } = cluster.ledger.deletions.get(agent) ?? {};
      const healed = holders.filter((node) => all.nodesOf(cluster).includes(node));
      return !isGone && holders.length > 0 && healed.length < recoveryQuorumOf(holders.length);
    });
  }

  /** Whether a cluster that an agent has left is still fencing its deleted copy, which keeps the name taken. */
  isBeingDeleted(agent: string): boolean {
    return this.#init.all.clusters.some(({ ledger }) => {
      const deletion = ledger.deletions.get(agent);
      return deletion !== undefined && !deletion.isGone && !ledger.agents.has(agent);
    });
  }

  /**
   * Whether home cannot be expected to reach an agent. The copies at a site that parts are decided over a healed WAN.
   */
  isUnreachable(agent: string): boolean {
    const site = this.#init.brokenSite();
    if (site === undefined) return this.isStranded(agent);
    const isLeftThere = site === this.#init.parting.site && site.ledger.agents.has(agent);
    return agent === envoyAt(site.name) || isLeftThere || this.isAway(agent) || this.isStranded(agent);
  }

  /**
   * The last events of the moves that have not ended and have no excuse. Only a parting may leave the end of a move
   * unknown, and only the move of an agent without its state may wait, or one that is decided and has to tell that over
   * a broken WAN.
   */
  openMoves(): string[] {
    const { moves, parted, brokenSite } = this.#init;
    return moves.latest.flatMap(({ phase, site, agent, text }) => {
      const isGivenUp = phase === 'unknown' && parted.atHome.has(String(site));
      const waits = site === brokenSite()?.name && (phase === 'switching' || phase === 'aborting');
      return phase === 'done' || phase === 'failed' || isGivenUp || waits || this.#lacksState(String(agent))
        ? []
        : text;
    });
  }
}
