import { kvLimits } from '../../../node/features/kv/module.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const name = 'eventually-room';
const prefix = 'crowded-';
const read: Operation = { type: 'kvGet', key: prefix, consistency: 'linearizable' };
const everyMsMax = 3_000;
/** Number of writes at the end of a burst. Half of them fit if the node has no other requests. */
const writes = 4;
const lookMs = 250;

const isTurnedAway = (outcome: Outcome | undefined): boolean =>
  outcome?.ok === false && outcome.error.code === 'backlogFull' && outcome.error.message.includes('requests at this');

/**
 * A client that sends a node more requests at once than may wait there: reads, which cost the log nothing, and a few
 * writes. A refused write must not take effect, and in the end every node must have all its capacity again.
 */
export class RequestFiller implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'leader'>;
  readonly #capacity: number;
  readonly #random: Random;
  /** By key, whether its write took effect according to the answer. */
  readonly #told = new Map<string, boolean>();
  /** The node of each request of any client that is no task and has no answer yet. */
  readonly #open = new Map<string, NodeId>();
  #count = 0;

  constructor(world: World, ledger: Pick<Ledger, 'leader'>, quotas: Quotas) {
    this.#world = world;
    this.#ledger = ledger;
    this.#capacity = quotas.forwardsPendingMax ?? limits.forwardsPendingMax;
    this.#random = world.random.fork('request filler');
    world.watch({
      asked: (node, request, { type }) => {
        if (type !== 'task' && world.host(node).state !== 'off') this.#open.set(request, node);
      },
      answered: (_node, request) => this.#open.delete(request),
      ended: (node) => {
        for (const [request, at] of this.#open) if (at === node) this.#open.delete(request);
      },
    });
  }

  begin(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return;
    const node = this.#random.pick(world.nodes);
    for (let i = writes / 2; i < this.#capacity; i++) world.request(node, read);
    for (let i = 0; i < writes; i++) this.#write(node, `${prefix}${++this.#count}`);
    world.timeline.after(this.#random.between(0, everyMsMax), () => this.begin(untilMs));
  }

  #write(node: NodeId, key: string): void {
    this.#world.request(node, { type: 'kvPut', key, value: noBytes }, ({ outcome }) => {
      if (outcome?.ok || isTurnedAway(outcome)) this.#told.set(key, outcome?.ok === true);
    });
  }

  /** The probes come before the cluster counts as healthy: from then on `eventually-prompt` allows no refusal. */
  finish(withinMs: number): void {
    for (const node of this.#world.running) this.#probe(node, withinMs);
  }

  /**
   * Sends reads that take all the capacity, and one that is too much. The node's own requests may take some capacity for a
   * moment, so the probe is repeated; capacity that has leaked never comes back.
   */
  #probe(node: NodeId, withinMs: number): void {
    const world = this.#world;
    for (const endMs = world.nowMs + withinMs; world.running.includes(node); world.runFor(lookMs)) {
      const free = Math.max(0, this.#capacity - [...this.#open.values()].filter((at) => at === node).length);
      const asked = Array.from({ length: free + 1 }, () => world.request(node, read));
      world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), withinMs, 'an answer to every probe', name);
      const refused = asked.filter(({ outcome }) => isTurnedAway(outcome)).length;
      // A leader may answer each read before the next one arrives.
      if (free > 0 && (refused === 1 || (refused === 0 && node === this.#ledger.leader))) return;
      if (world.nowMs >= endMs)
        this.#fail(`${node} refuses ${refused} of ${free + 1} requests, of which just one exceeds forwardsPendingMax`);
    }
  }

  judge(withinMs: number): void {
    const world = this.#world;
    const client = new RetryingClient({
      world,
      random: this.#random,
      askedAgain: retried,
      entryNodes: () => undefined,
    });
    const list = client.awaitOutcome({ type: 'kvList', prefix, consistency: 'linearizable' }, withinMs, name);
    if (!list.ok) this.#fail(`the keys cannot be listed: ${list.error.message}`);
    const { keys } = list.result as Results['kvList'];
    // A long run writes more keys than one page has.
    const told = [...this.#told].filter(([key]) => keys.length < kvLimits.pageMax || key < (keys.at(-1)?.key ?? ''));
    for (const [key, isDone] of told)
      if (keys.some((listed) => listed.key === key) !== isDone)
        this.#fail(`the write of ${key} was ${isDone ? 'confirmed and is not there' : 'refused and took effect'}`);
  }

  #fail(what: string): never {
    throw this.#world.failure(what, new Violation(name, what));
  }
}

const memberLookMs = 100;

/**
 * Starts one node more than the cluster has capacity for, all at once, so that the leader may propose too many. The surplus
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
  for (let neededMs = startMs; !members.has(surplus); world.runFor(memberLookMs)) {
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
