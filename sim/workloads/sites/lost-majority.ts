import { restore } from '../../../node/agents/replication/restored.ts';
import { stateAfter } from '../../../node/features/backup/host/recover/survivor.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import type { AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import type { Random } from '../../engine/random.ts';
import { addressIndexOf } from '../../engine/reach.ts';
import { ttlMs } from '../../world/clients.ts';
import type { CounterState } from '../../world/counter.ts';
import { agentOn } from '../../world/oracle/stored-agent.ts';
import { inspect, recover } from '../recovery/command.ts';
import { letLag } from '../recovery/faults.ts';
import { ownAgent } from './checkers/sites-checker.ts';
import { type MessageToSite, wrongMessage } from './checkers/taken-over.ts';
import type { NamedSimulation } from './clusters.ts';
import type { SitesWorld } from './sites-world.ts';

/** Above the serials of the take-over's other tasks. */
const firstSerial = 20_000_000;
const everyMsMax = 300;
const pollMs = 500;

/** Makes an agent that stays at home write to agents at the sites, so that a backup has messages under way. */
export class PendingMessages {
  readonly #sent: MessageToSite[] = [];

  /** Sends each task once, as long as `goesOn` holds. */
  begin({ home: { world } }: SitesWorld, receivers: readonly string[], goesOn: () => boolean): void {
    const random = world.random.fork('pending messages');
    const next = (): void => {
      if (!goesOn()) return;
      const serial = firstSerial + 3 * this.#sent.length;
      const send = { to: random.pick(receivers), serial: serial + 1, reply: serial + 2 };
      this.#sent.push({ cause: serial, ...send });
      const payload = toBytes(JSON.stringify({ serial, send: { ...send, countsError: true } }));
      world.request(random.pick(world.nodes), {
        type: 'task',
        agent: ownAgent,
        task: `task-${serial}`,
        payload,
        ttlMs,
      });
      world.timeline.after(random.between(0, everyMsMax), next);
    };
    next();
  }

  /** Waits for the replies, and returns what is still wrong after `withinMs`. `restored`: receivers from a backup. */
  whatStaysWrong(all: SitesWorld, restored: readonly string[], withinMs: number): string | undefined {
    const { world } = all.home;
    const agents = new Set([ownAgent, ...this.#sent.map(({ to }) => to)]);
    const stateOf = (agent: string): CounterState =>
      JSON.parse(fromBytes((all.carryOut(all.home, { type: 'state', agent, ttlMs }) as Results['state']).state));
    for (const endMs = world.nowMs + withinMs; ; world.runFor(pollMs)) {
      const states = new Map(agents.values().map((agent) => [agent, stateOf(agent)]));
      const [wrong] = this.#sent.flatMap(
        (message) =>
          wrongMessage(
            message,
            states.get(ownAgent) as CounterState,
            restored.includes(message.to) ? undefined : states.get(message.to),
          ) ?? [],
      );
      if (wrong === undefined || world.nowMs > endMs) return wrong;
    }
  }
}

/** Longest time until the operator has recovered the cluster, ms. The other side notices a cut only after the longer ones. */
const downMsMax = 10_000;

/** Home or a site loses all nodes but one, which may lag. An operator recovers the cluster from that node. */
export class LostMajority {
  readonly #all: SitesWorld<NamedSimulation>;
  readonly #cluster: NamedSimulation;
  readonly #survivor: NodeId;
  readonly #random: Random;

  private constructor(all: SitesWorld<NamedSimulation>, cluster: NamedSimulation, survivor: NodeId, random: Random) {
    this.#all = all;
    this.#cluster = cluster;
    this.#survivor = survivor;
    this.#random = random;
  }

  /**
   * Undefined if the cluster has no minority, or if no node holds all its agents. The runs of a single cluster judge
   * agents that lose all their replicas.
   */
  static choose(all: SitesWorld<NamedSimulation>, cluster: NamedSimulation, random: Random): LostMajority | undefined {
    const { world, ledger } = cluster;
    const holdsAll = (node: NodeId): boolean =>
      ledger.agents.values().every(({ active }) => active?.holders.includes(node) ?? true);
    const candidates = world.running.filter((node) => holdsAll(node) && ledger.members.get(node)?.draining === false);
    if (ledger.voters.length < 3 || candidates.length === 0) return undefined;
    return new LostMajority(all, cluster, random.pick(candidates), random);
  }

  /**
   * Lets the survivor apply all that is committed now. Then it may fall behind, while the cluster goes on. Returns whether
   * it still holds all the agents in its log; if not, its links heal.
   */
  goOn(forMs: number): boolean {
    const { world, ledger, settleTimeoutMs } = this.#cluster;
    const { index } = ledger;
    const hasApplied = (): boolean => world.reports.get(this.#survivor)?.some((each) => each.index >= index) === true;
    world.runUntil(hasApplied, settleTimeoutMs, `that ${this.#survivor} applies entry ${index}`, 'eventually-progress');
    letLag(world, ledger, [this.#survivor], this.#random, forMs);
    world.runFor(forMs);
    const { disk } = world.host(this.#survivor);
    const { log } = restore(disk.load());
    const isHeld = ({ id, active, created }: AgentRecord): boolean =>
      active === undefined || (active.holders.includes(this.#survivor) && (agentOn(disk, id)?.epoch ?? 0) >= created);
    const holdsAll = stateAfter(log).agents.values().every(isHeld);
    if (!holdsAll) world.heal();
    return holdsAll;
  }

  /** Returns the state that the survivor's log leads to. Only the observers that outlast a cluster go on. */
  loseAndRecover(): ClusterState {
    const { name, world, ledger } = this.#cluster;
    const survivor = this.#survivor;
    world.act('phase', 'world', `${name} loses its majority for good, and is recovered from ${survivor}`);
    // An answer at one cluster may rest on the disks of another, so no cluster's checkers can go on.
    for (const each of this.#all.clusters) {
      each.world.dismissObservers();
      each.world.watch(each.ledger);
    }
    const lost = world.nodes.filter((node) => node !== survivor);
    const how = this.#random.pick(['noticed', 'silent'] as const);
    for (const node of world.nodes) world.crash(node, how);
    for (const node of lost) world.gone.add(node);
    world.heal();
    world.runFor(this.#random.between(downMsMax / 4, downMsMax));
    const state = stateAfter(restore(world.host(survivor).disk.load()).log);
    recover(world, [...(inspect(world, [survivor]).command ?? []), '--redeployed', 'delete'], true);
    ledger.goBackTo(state);
    world.restart(survivor);
    if (this.#random.chance(0.5)) for (const node of lost) this.#replace(node);
    return state;
  }

  /** Starts a lost node with an empty data directory and the survivor's address. */
  #replace(node: NodeId): void {
    const { world } = this.#cluster;
    const heir = world.addNode(0, addressIndexOf(world.host(node).profile), 0);
    world.host(heir).join.push(...world.host(this.#survivor).profile.addresses);
  }
}
