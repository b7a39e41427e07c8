import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const name = 'eventually-room';
const lookMs = 100;

/**
 * Starts one node more than the cluster has room for, all at once, so that the leader may propose too many. The surplus
 * node must be reported, and must be admitted once another newcomer has died. This is the last phase of a run: the other
 * checks expect every running node to be a member.
 */
export function fillMembers(world: World, ledger: Ledger, quotas: Quotas, withinMs: number): void {
  const { membersMax = limits.membersMax } = quotas;
  const { members } = ledger;
  const fail = (what: string): never => {
    throw world.failure(what, new Violation(name, what));
  };
  const refused = new Set<unknown>();
  world.watch({
    reported: (_node, { kind, text, details }) => {
      if (kind === 'joinRefused' && text.includes(`its limit of ${membersMax} members`)) refused.add(details['node']);
      if (members.size > membersMax) fail(`the cluster has ${members.size} members, at most ${membersMax}`);
    },
  });
  world.act('phase', 'world', `more nodes start than the ${membersMax} that the cluster admits`);
  const newcomers = Array.from({ length: membersMax + 1 - members.size }, () => world.addNode());
  const waiting = (): NodeId[] => newcomers.filter((node) => !members.has(node));
  const isFull = (): boolean => waiting().every((node) => members.size === membersMax && refused.has(node));
  world.runUntil(isFull, withinMs, 'that the cluster is full, and reports the nodes that do not fit', name);

  const random = world.random.fork('member filler');
  world.runFor(random.pick([0, 500, 3_000]));
  const [surplus] = waiting();
  const dying = newcomers.find((node) => members.has(node));
  // An earlier member may have been forgotten only now.
  if (surplus === undefined || dying === undefined) return;
  world.crash(dying, random.pick(['noticed', 'silent'] as const));
  const startMs = world.nowMs;
  for (let neededMs = startMs; !members.has(surplus); world.runFor(lookMs)) {
    if (isNeeded(ledger, dying)) neededMs = world.nowMs;
    // An agent whose only replica was on the newcomer keeps it a member for good.
    if (neededMs - startMs > withinMs / 2) return;
    if (world.nowMs - neededMs > withinMs)
      fail(`${surplus} is not admitted, though nothing depends on the dead ${dying}`);
  }
}

const isNeeded = ({ voters, agents }: Ledger, node: NodeId): boolean =>
  voters.includes(node) ||
  agents.values().some(({ placement, active }) => placement?.holders.includes(node) || active?.holders.includes(node));
