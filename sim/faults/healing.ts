import type { EffectOf, Report } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { AgentView } from '../../node/kernel/interface/views.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Losses } from '../world/oracle/losses.ts';
import type { World } from '../world/world.ts';

/** Time after which the container runtime restarts a process that ended, ms. */
const restartMs = 500;

/** Sets the state of the nodes when the faults are over: some are healthy from then on, the others fail permanently. */
export class Healing {
  readonly #world: World;
  /** Nodes that are restarted when they end, as nodes do that were asked to stop shortly before. */
  #healthy: ReadonlySet<NodeId> = new Set();
  /** Running nodes that are permanently isolated from the others. */
  #cutOff: NodeId[] = [];
  /** Running nodes whose messages are lost in one direction, though their connections stay open. */
  #oneWay = new Map<NodeId, 'deaf' | 'mute'>();
  /** Running nodes that reach all others except the leader, each with that leader. */
  readonly #unheardNodes = new Map<NodeId, NodeId>();
  #leader: { node: NodeId | undefined; term: number } = { node: undefined, term: 0 };
  readonly #drainedNodes = new Set<NodeId>();

  constructor(world: World) {
    this.#world = world;
  }

  ended(node: NodeId): void {
    if (!this.#healthy.has(node)) return;
    this.#world.timeline.after(restartMs, () => {
      if (this.#world.host(node).state === 'off' && this.#healthy.has(node)) this.#world.restart(node);
    });
  }

  /** Waits for the restart of healthy nodes that have just ended. Returns whether there were any. */
  awaitRestarts(): boolean {
    const world = this.#world;
    if (!world.nodes.some((node) => this.#healthy.has(node) && world.host(node).state === 'off')) return false;
    world.runFor(restartMs);
    return true;
  }

  reported(_node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind === 'drainBegun') this.#drainedNodes.add(String(details['node']));
    const isDrainOver = kind === 'drainUndone' || (kind === 'memberJoined' && details['draining'] !== true);
    if (isDrainOver) this.#drainedNodes.delete(String(details['node']));
    if (kind !== 'leaderElected') return;
    const { leader: node, term } = details as { leader: NodeId; term: number };
    if (term <= this.#leader.term) return;
    this.#leader = { node, term };
    this.#isolateUnheard();
  }

  happened(node: NodeId, event: Event): void {
    if (!this.#unheardNodes.has(node) || event.type !== 'message') return;
    const { type, body } = event.message;
    const isRelayed = type === 'appendRequest' && body.leader !== '';
    if (isRelayed) this.#world.timeline.after(0, () => this.#isolateUnheard());
  }

  /** Another leader or a relay would hear these nodes, and then agents may depend on a link that is cut. */
  #isolateUnheard(): void {
    if (this.#unheardNodes.size === 0) return;
    this.#cutOff.push(...this.#unheardNodes.keys());
    this.#unheardNodes.clear();
    this.#world.partition([this.#cutOff]);
  }

  heal(nodes: readonly NodeId[]): void {
    const world = this.#world;
    for (const node of nodes) this.#unheardNodes.delete(node);
    this.#cutOff = this.#cutOff.filter((node) => !nodes.includes(node));
    for (const node of nodes) this.#oneWay.delete(node);
    this.#healthy = new Set(nodes);
    world.network.calm();
    world.heal();
    for (const node of nodes) {
      const host = world.host(node);
      world.setDiskTrouble(node, undefined);
      host.disk.slowness = 1;
      host.serviceMs = 0;
      world.resume(node);
      if (host.runner !== undefined) host.runner.isFull = false;
      host.runner?.calm();
      if (host.state === 'off') world.restart(node);
    }
  }

  /**
   * Gives the address of a member to the new nodes, if the members at all their join addresses were replaced. Members do
   * not look for new nodes, so an operator has to do that. The nodes are off until they heal.
   */
  correctJoinAddresses(isMember: (node: NodeId) => boolean): void {
    const world = this.#world;
    const addresses = world.nodes.filter(isMember).flatMap((node) => world.host(node).profile.addresses);
    const [first] = addresses;
    for (const node of world.nodes) {
      const { join } = world.host(node);
      if (first === undefined || isMember(node) || join.some((address) => addresses.includes(address))) continue;
      join.push(first);
      world.act('mend', node, 'an operator adds a member to its join addresses');
      world.crash(node);
    }
  }

  /**
   * Fails nodes permanently: each is off, paused, isolated, isolated in one direction, or isolated from the leader, or
   * its disk goes on hanging.
   */
  leave(nodes: readonly NodeId[]): void {
    const world = this.#world;
    const random = world.random.fork('permanent');
    for (const node of nodes) {
      const draw = random.next();
      const host = world.host(node);
      if (host.disk.trouble === 'hung' && host.state === 'running') continue;
      // A node that is about to find its store damaged would go on under another id, with no fault.
      if (draw < 0.4 || host.disk.isDamaged) {
        world.callOff(node);
        world.crash(node, 'silent');
      } else if (draw < 0.6 && host.state === 'running') world.pause(node);
      else if (draw < 0.8) {
        const { node: leader } = this.#leader;
        const isLed = leader !== undefined && !nodes.includes(leader);
        // In place of a drained node, the unheard one may be the only node that can take a replica.
        const mayBeUnheard = isLed && this.#drainedNodes.size === 0 && host.state === 'running';
        if (mayBeUnheard && random.fork(`unheard ${node}`).chance(0.6)) this.#unheardNodes.set(node, leader);
        else this.#cutOff.push(node);
      } else this.#oneWay.set(node, draw < 0.9 ? 'deaf' : 'mute');
    }
    this.cutThemOff();
  }

  /** Isolates the nodes: those that are cut off form one group, which can be only one node smaller than the rest. */
  cutThemOff(): void {
    for (const [node, how] of this.#oneWay) {
      const others = this.#world.nodes.filter((other) => other !== node);
      const directions = others.map((other) => (how === 'deaf' ? ([other, node] as const) : ([node, other] as const)));
      this.#world.drop(directions, how === 'deaf' ? `${node} hears nobody` : `nobody hears ${node}`);
    }
    const holds = this.#world.random.fork('cut off').chance(0.5);
    if (this.#cutOff.length > 0) this.#world.partition([this.#cutOff], holds ? 'held' : 'lost');
    for (const [node, leader] of this.#unheardNodes) {
      this.#world.cut(node, leader);
      this.#world.cut(leader, node);
    }
  }
}

const lookEveryMs = 1_000;

/**
 * An operator whose accepted loss names a replica that was destroyed before the decision was committed. The agent is stuck
 * again, and the cluster has to offer another replica, which the operator accepts, too.
 */
export class SecondLoss implements Observer {
  readonly #world: World;
  readonly #losses: Losses;
  #index = 0;

  constructor(world: World, losses: Losses) {
    this.#world = world;
    this.#losses = losses;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentRecovered' || index <= this.#index) return;
    this.#index = index;
    const { agent, from } = details as { agent: string; from: NodeId };
    if (this.#losses.isLost(from)) this.#lookLater(agent, index);
  }

  #lookLater(agent: string, index: number): void {
    const { ledger } = this.#losses;
    this.#world.timeline.after(lookEveryMs, () => {
      const { wentOnAt, active } = ledger.agents.get(agent) ?? {};
      if (wentOnAt !== index || (active?.epoch ?? 0) > index) return;
      if (ledger.leader !== undefined) this.#acceptAt(ledger.leader, agent);
      this.#lookLater(agent, index);
    });
  }

  #acceptAt(leader: NodeId, agent: string): void {
    const world = this.#world;
    world.request(leader, { type: 'agent', agent, consistency: 'leader' }, ({ outcome }) => {
      const best = outcome?.ok ? (outcome.result as AgentView).stuck?.survivors[0] : undefined;
      if (best === undefined) return;
      const { node: from, epoch, sequence } = best;
      world.act('fault', 'world', `an operator accepts a second loss of ${agent}, and chooses the replica at ${from}`);
      world.request(leader, { type: 'recoverAgent', agent, epoch, sequence, from }, () => {});
    });
  }
}
