import { kvLimits } from '../../../node/features/kv/module.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes } from '../../../node/lib/bytes.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';
import { PatientClient } from '../patient-client.ts';
import { retried } from '../retried.ts';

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
 * writes. A refused write must not take effect, and in the end every node must have all its room again.
 */
export class RequestFiller implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'leader'>;
  readonly #room: number;
  readonly #random: Random;
  /** By key, whether its write took effect according to the answer. */
  readonly #told = new Map<string, boolean>();
  /** The node of each request of any client that is no task and has no answer yet. */
  readonly #open = new Map<string, NodeId>();
  #count = 0;

  constructor(world: World, ledger: Pick<Ledger, 'leader'>, quotas: Quotas) {
    this.#world = world;
    this.#ledger = ledger;
    this.#room = quotas.forwardsPendingMax ?? limits.forwardsPendingMax;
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
    for (let i = writes / 2; i < this.#room; i++) world.request(node, read);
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
   * Sends reads that take all the room, and one that is too much. The node's own requests may take some room for a
   * moment, so the probe is repeated; room that has leaked never comes back.
   */
  #probe(node: NodeId, withinMs: number): void {
    const world = this.#world;
    for (const endMs = world.nowMs + withinMs; world.running.includes(node); world.runFor(lookMs)) {
      const free = Math.max(0, this.#room - [...this.#open.values()].filter((at) => at === node).length);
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
    const client = new PatientClient({ world, random: this.#random, askedAgain: retried, entryNodes: () => undefined });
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
