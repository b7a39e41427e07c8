import { type KvQuotas, kvLimits } from '../../../node/features/kv/module.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';
import { PatientClient } from '../patient-client.ts';
import { retried } from '../retried.ts';

const prefix = 'fill-';
/** Number of unanswered requests at one node. More would refill the space long after the faults. */
const underWayMax = 8;
const everyMsMax = 150;
const sweepEveryMs = 500;

/**
 * A client that fills the key-value space during the faults, and then overwrites and deletes keys at the limit. It
 * deletes its keys as soon as the faults end, since other clients need room. `anytime-kv-quota` judges the answers.
 */
export class KeyFiller implements Participant {
  readonly #world: World;
  readonly #quotas: KvQuotas;
  readonly #random: Random;
  readonly #client: PatientClient;
  readonly #underWay = new Map<NodeId, number>();
  /** The keys that the client believes to exist. */
  readonly #keys: string[] = [];
  #count = 0;
  /** Whether the last write was refused for lack of room. */
  #isFull = false;
  #isFinishing = false;
  #isSwept = false;
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, quotas: Quotas) {
    this.#world = world;
    this.#quotas = { ...kvLimits, ...quotas };
    this.#random = world.random.fork('key filler');
    const entryNodes = () => this.entryNodes;
    this.#client = new PatientClient({ world, random: this.#random, askedAgain: retried, entryNodes });
  }

  begin(untilMs: number): void {
    const { kvKeysMax } = this.#quotas;
    // The log stands still during most of the faults, so nearly all keys are written before the first one strikes.
    if (kvKeysMax < kvLimits.kvKeysMax)
      for (let i = underWayMax; i < kvKeysMax; i++) this.#change(this.#random.pick(this.#world.nodes));
    this.#fill(untilMs);
  }

  #fill(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return this.#sweep();
    const node = this.#random.pick(world.nodes);
    const count = Math.min(this.#isFull ? 2 : underWayMax, underWayMax - (this.#underWay.get(node) ?? 0));
    for (let i = 0; i < count; i++) this.#change(node);
    world.timeline.after(this.#random.between(0, everyMsMax), () => this.#fill(untilMs));
  }

  finish(withinMs: number): void {
    this.#isFinishing = true;
    this.#world.runUntil(() => this.#isSwept, withinMs, 'the deletion of the keys that filled the space', progress);
  }

  /** Writes a value that fills the space exactly, and one with a byte more: a count that is off by one byte shows. */
  judge(withinMs: number): void {
    const ask = (operation: Operation): Outcome => this.#client.awaitOutcome(operation, withinMs, progress);
    const keys = keysIn(ask({ type: 'kvList', prefix: '', consistency: 'linearizable' }));
    const room = keys.reduce(
      (left, { key, bytes }) => left - key.length - bytes,
      this.#quotas.kvBytesMax - prefix.length,
    );
    if (room < 0 || room >= kvLimits.valueBytesMax) return;
    for (const bytes of [room, room + 1]) ask({ type: 'kvPut', key: prefix, value: new Uint8Array(bytes) });
    ask({ type: 'kvDelete', key: prefix });
  }

  #change(node: NodeId): void {
    const random = this.#random;
    const keys = this.#keys;
    const isOld = keys.length > 0 && random.chance(this.#isFull ? 0.6 : 0.1);
    const key = (isOld && keys.splice(random.below(keys.length), 1)[0]) || `${prefix}${++this.#count}`;
    const { kvBytesMax } = this.#quotas;
    const value = new Uint8Array(
      random.below(kvBytesMax < kvLimits.kvBytesMax ? kvBytesMax / random.pick([4, 32]) : 4),
    );
    const operation: Operation =
      isOld && random.chance(0.5) ? { type: 'kvDelete', key } : { type: 'kvPut', key, value };
    this.#underWay.set(node, (this.#underWay.get(node) ?? 0) + 1);
    this.#world.request(node, operation, ({ outcome }) => {
      this.#underWay.set(node, (this.#underWay.get(node) ?? 0) - 1);
      if (outcome === undefined || operation.type !== 'kvPut') return;
      if (outcome.ok || isOld) keys.push(key);
      if (!isOld) this.#isFull = !outcome.ok && outcome.error.code === 'kvFull';
    });
  }

  /** Deletes the client's keys again and again: a write may have waited at a node that was cut off. */
  #sweep(): void {
    const isLast = this.#isFinishing;
    this.#client.ask({ type: 'kvList', prefix, consistency: 'linearizable' }, (outcome) => {
      const keys = keysIn(outcome);
      this.#isSwept = isLast && keys.length === 0;
      if (this.#isSwept) return;
      let workers = underWayMax;
      const deleteNext = (): void => {
        const next = keys.pop();
        if (next !== undefined) this.#client.ask({ type: 'kvDelete', key: next.key }, deleteNext);
        else if (--workers === 0) this.#world.timeline.after(sweepEveryMs, () => this.#sweep());
      };
      for (let i = 0; i < underWayMax; i++) deleteNext();
    });
  }
}

const progress = 'eventually-progress';
const keysIn = (outcome: Outcome) => (outcome.ok ? [...(outcome.result as Results['kvList']).keys] : []);
