import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { World } from '../world.ts';
import type { Ledger, LedgerAgent } from './ledger.ts';

const isMajority = (part: number, whole: number): boolean => part > whole / 2;
/** Half of an agent's replicas includes a member of every majority that acknowledged a step. */
const isHalf = (part: number, whole: number): boolean => part >= whole / 2;

interface LossesOptions {
  /** Sets of voters that are on no disk yet, but may be at any moment. */
  requestedVoters?: () => readonly (readonly NodeId[])[];
  fullMeshMax?: number | undefined;
}

/**
 * Decides which disks may be lost, by the world's own knowledge. The guarantees hold while at most half of each agent's
 * replicas, and a minority of the voters, have lost their disks.
 */
export class Losses {
  readonly #world: World;
  readonly #ledger: Ledger;
  /** Machines whose disk has damaged records, which counts as lost. */
  readonly #damagedMachines = new Set<NodeId>();
  readonly #requestedVoters: () => readonly (readonly NodeId[])[];
  readonly #fullMeshMax: number;

  constructor(world: World, ledger: Ledger, { requestedVoters = () => [], fullMeshMax }: LossesOptions = {}) {
    this.#fullMeshMax = fullMeshMax ?? defaultSettings.fullMeshMax;
    this.#world = world;
    this.#ledger = ledger;
    this.#requestedVoters = requestedVoters;
  }

  /** Decisions of the log. */
  get ledger(): Ledger {
    return this.#ledger;
  }

  get isFullMesh(): boolean {
    return this.#ledger.members.size <= this.#fullMeshMax;
  }

  damage(node: NodeId): void {
    this.#damagedMachines.add(node);
  }

  /** Takes back `damage` for a disk that was to be given up and stays. */
  restore(node: NodeId): void {
    this.#damagedMachines.delete(node);
  }

  isLost(node: NodeId): boolean {
    return this.#damagedMachines.has(node) || this.#world.gone.has(node);
  }

  /** Returns whether one more disk may be lost without violating the preconditions of the guarantees. */
  mayLose(node: NodeId): boolean {
    if (this.#ledger.voters.length === 0 || this.isLost(node)) return false;
    const intact = (other: NodeId): boolean => other !== node && !this.isLost(other);
    const survives = (nodes: readonly NodeId[]): boolean => isMajority(nodes.filter(intact).length, nodes.length);
    if (![...this.#ledger.configurations, ...this.#requestedVoters()].every((voters) => survives(voters))) return false;
    return this.#ledger.agents.entries().every(([agent, record]) => this.#survives(agent, record, node));
  }

  /** Like `mayLose`, for the rows of one agent. A branch may have no other copy. */
  mayDamage(node: NodeId, agent: string): boolean {
    const record = this.#ledger.agents.get(agent);
    if (record === undefined || this.isLost(node)) return false;
    // After an accepted loss the agent has only the replica that the operator chose.
    return (record.active?.epoch ?? 0) > (record.wentOnAt ?? 0) && this.#survives(agent, record, node);
  }

  #survives(agent: string, { active, placement }: LedgerAgent, without: NodeId): boolean {
    const isLeft = (node: NodeId): boolean => node !== without && this.hasIntact(node, agent);
    return [active, placement].every(
      (one) => one === undefined || isHalf(one.holders.filter(isLeft).length, one.holders.length),
    );
  }

  /** Whether a node has neither lost its disk nor has damaged rows of the agent. */
  hasIntact(node: NodeId, agent: string): boolean {
    if (this.isLost(node)) return false;
    return !this.#world.nodes.includes(node) || !this.#world.host(node).disk.hasDamagedRows(agent);
  }

  /**
   * Returns whether these nodes alone can recover an agent's state: they need half of the replicas of its active epoch.
   */
  isReachable(record: LedgerAgent, nodes: ReadonlySet<NodeId>): boolean {
    const { active } = record;
    const [agent = ''] = this.#ledger.agents.entries().find(([, each]) => each === record) ?? [];
    if (active === undefined) return true;
    const there = active.holders.filter((replica) => nodes.has(replica) && this.hasIntact(replica, agent));
    return isHalf(there.length, active.holders.length);
  }

  /** Returns whether these nodes are a majority of the voters in every configuration that may still be in use. */
  isQuorum(nodes: ReadonlySet<NodeId>): boolean {
    const isThere = (voter: NodeId): boolean => nodes.has(voter) && !this.isLost(voter);
    return this.#ledger.configurations.every((voters) => isMajority(voters.filter(isThere).length, voters.length));
  }
}

/**
 * Chooses a random majority of the voters, or all intact nodes while there are no voters. `avoided` is chosen only if
 * there is no majority without it.
 */
export function chooseMajority(
  { world, losses, ledger }: { world: World; losses: Losses; ledger: Ledger },
  avoided?: NodeId,
): NodeId[] {
  const intact = world.nodes.filter((node) => !losses.isLost(node));
  if (ledger.voters.length === 0) return intact;
  const chosen: NodeId[] = [];
  const shuffled = world.random.fork('majority').shuffle(intact);
  for (const node of shuffled.toSorted((a, b) => Number(a === avoided) - Number(b === avoided))) {
    if (losses.isQuorum(new Set(chosen))) break;
    // A node that has not joined has no vote yet, and may know only nodes that stay away.
    if (!ledger.members.has(node)) continue;
    chosen.push(node);
  }
  return chosen.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}
