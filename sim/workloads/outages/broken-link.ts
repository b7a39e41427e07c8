import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { errorCodeOf } from '../../../node/kernel/interface/span.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import { type Demand, demandOf, noneWaits, requestsTo } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const name = 'eventually-bypassed';
const lookEveryMs = 100;
/** The command line's time limit, ms. In an overlay, a request takes the detour only after a dial has timed out. */
const readMs = 15_000;
/** Time in which a reset connection is open again, ms. */
const reconnectMs = 2_000;

export interface Bypass {
  ledger: Ledger;
  leader(): NodeId | undefined;
  /** Agents that run and need nothing special of a node. */
  agents: readonly string[];
  /** Whether one of these nodes could take an agent. */
  isEligible(agent: string, nodes: ReadonlySet<NodeId>): boolean;
  /** Whether one end restarts behind the broken link, so that no connection between the two ever closes. */
  restartsEnd: boolean;
  /** Whether every node watches all others. */
  isFullMesh: boolean;
  /** Whether the leader then loses its connection to a third node for a moment. */
  resetsThird: boolean;
  withinMs: number;
}

/** Cuts both directions between two nodes and closes their connection. Returns the repair. */
export function breakLink(world: World, one: NodeId, other: NodeId): () => void {
  world.act('phase', 'world', `the link between ${one} and ${other} is broken`);
  const cuts = [world.cut(one, other), world.cut(other, one)];
  world.network.reset(one, other);
  return () => cuts.forEach((cut) => void world.mend(cut));
}

/** The ends of a broken link still observe the other nodes, so the leader's own suspicion must not make one of those dead. */
function expectSurvived(world: World, { ledger, leader }: Bypass, others: readonly NodeId[]): void {
  const leading = leader() ?? '';
  const third = others.find((node) => node !== leading);
  if (third === undefined || !others.includes(leading)) return;
  world.act('fault', 'world', `the connection between ${leading} and ${third} is reset`);
  world.network.reset(leading, third);
  for (const untilMs = world.nowMs + reconnectMs; world.nowMs < untilMs; world.runFor(lookEveryMs / 10)) {
    if (ledger.members.get(third)?.membership !== 'dead') continue;
    const text = `beside a broken link, ${third} was declared dead after one reset of its connection to ${leading}`;
    throw world.failure(text, new Violation(name, text));
  }
}

/**
 * Breaks the link between two followers of a healthy cluster, and drains one of them. No node is dead or silent, so only
 * the reports of the two ends tell the leader why an operation makes no progress.
 *
 * Checks `eventually-bypassed`: while the link between two followers is broken, also in an overlay, one of them reads
 * the agents of the other, replicas that their host does not reach are replaced, a reset connection makes no third node
 * dead, and a drain moves agents to the nodes in reach.
 */
export function expectBypassed(world: World, bypass: Bypass): void {
  const { ledger, leader, agents, isEligible, restartsEnd, isFullMesh, resetsThird, withinMs } = bypass;
  const random = world.random.fork(name);
  const members = world.running.filter((node) => ledger.members.has(node));
  const followers = members.filter((node) => node !== leader());
  const placementOf = (agent: string) => ledger.agents.get(agent)?.placement;
  const hosts = followers.filter((node) => agents.some((agent) => placementOf(agent)?.host === node));
  if (followers.length < 2 || hosts.length === 0) return;
  const host = random.pick(hosts);
  const other = random.pick(followers.filter((node) => node !== host));
  const ends = [host, other];
  const meet = (...demands: Demand[]): void => {
    // A leader at one end sees the other end as silent, which other checkers judge.
    const unmet = () => (ends.includes(leader() ?? '') ? [] : demands.filter((demand) => !demand.isMet()));
    for (const untilMs = world.nowMs + withinMs; unmet().length > 0; world.runFor(lookEveryMs)) {
      if (world.nowMs < untilMs) continue;
      const text = `with a broken link between ${host} and ${other}, this did not hold within ${withinMs} ms: ${unmet()[0]?.what}`;
      throw world.failure(text, new Violation(name, text));
    }
  };
  const whichOf = (waits: (agent: string) => boolean, what: string): Demand =>
    noneWaits(() => agents.filter(waits).map((agent) => `${agent} ${what}`)[0]);
  const { ask } = requestsTo(world, random, { nodes: [other], canRun: () => true });

  const repair = breakLink(world, host, other);
  if (restartsEnd) {
    world.crash(other);
    world.restart(other);
  }
  meet(...agents.map((agent) => demandOf(`${other} reads ${agent}`, ask({ type: 'state', agent, ttlMs: readMs }))));
  // The host has to ask every entry node, since the task may wait at one.
  const isUnknown = (outcome: Outcome): boolean => errorCodeOf(outcome) === 'taskUnknown';
  for (const agent of agents.filter((each) => placementOf(each)?.host === host).slice(0, 1)) {
    const cancel = ask({ type: 'taskCancel', agent, task: 'never-sent', ttlMs: readMs }, isUnknown);
    meet(demandOf(`${agent} finds no task to cancel`, cancel));
  }
  const holdsAcross = (agent: string): boolean => {
    const { host: at = '', holders = [] } = placementOf(agent) ?? {};
    return ends.includes(at) && ends.every((end) => holders.includes(end)) && holders.length < members.length;
  };
  // In an overlay, nodes notice a broken link only while they use it.
  const uses = (isFullMesh ? [] : agents.filter(holdsAcross)).map((agent) => {
    const read = ask({ type: 'state', agent, ttlMs: readMs }, () => !holdsAcross(agent));
    return demandOf(`${agent} is read with other holders`, read);
  });
  meet(whichOf(holdsAcross, 'has only holders that its host reaches'), ...uses);
  const reached = new Set(members.filter((node) => !ends.includes(node)));
  if (resetsThird) expectSurvived(world, bypass, [...reached]);
  meet(demandOf(`the drain of ${host} begins`, ask({ type: 'drain', node: host })));
  meet(whichOf((agent) => placementOf(agent)?.host === host && isEligible(agent, reached), `leaves ${host}`));
  repair();
}
