import type { Operation, Results } from '../../node/core/interface/operation.ts';
import type { ErrorCode } from '../../node/core/model/errors.ts';
import { noBytes } from '../../node/core/primitives/bytes.ts';
import type { NodeId } from '../../node/core/wire/message.ts';
import { Violation } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';
import type { Participant } from './participant.ts';

const name = 'eventually-as-told';
const prefix = 'note-';
const everyMsMin = 200;
const everyMsMax = 1_200;
/** Few enough for one page of keys. */
const notesMax = 50;

/** Errors that leave open whether the command took effect. */
const open: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['outcomeUnknown', 'deadlineExceeded', 'internal']);

/**
 * A client that writes each key once, and never tries again. What a node said about each write must be true at the end:
 * one that was confirmed took effect, and one that was refused did not.
 */
export class Notes implements Participant {
  readonly #world: World;
  readonly #random: Random;
  /** By key, the answer: whether the write took effect, as far as the client knows. */
  readonly #answers = new Map<string, 'done' | 'refused' | 'unknown'>();

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork('notes');
  }

  /** Writes until `untilMs`. */
  begin(untilMs: number): void {
    const { timeline, running, nowMs } = this.#world;
    if (nowMs >= untilMs || this.#answers.size >= notesMax) return;
    if (running.length > 0) this.#write(this.#random.pick(running), `${prefix}${this.#answers.size}`);
    timeline.after(this.#random.between(everyMsMin, everyMsMax), () => this.begin(untilMs));
  }

  #write(node: NodeId, key: string): void {
    this.#answers.set(key, 'unknown');
    this.#world.request(node, { type: 'kvPut', key, value: noBytes }, ({ outcome }) => {
      if (outcome?.ok === true) this.#answers.set(key, 'done');
      else if (outcome !== undefined && !open.has(outcome.error.code)) this.#answers.set(key, 'refused');
    });
  }

  /** Compares the answers with the keys that exist, when all requests are answered. */
  judge(withinMs: number): void {
    const world = this.#world;
    let found: ReadonlySet<string> | undefined;
    const list: Operation = { type: 'kvList', prefix, consistency: 'linearizable' };
    world.request(this.#random.pick(world.running), list, ({ outcome }) => {
      const keys = outcome?.ok === true ? (outcome.result as Results['kvList']).keys : [];
      found = new Set(keys.map(({ key }) => key));
    });
    world.runUntil(() => found !== undefined, withinMs, 'the list of keys', 'eventually-progress');
    for (const [key, answer] of this.#answers) {
      if (answer === 'unknown' || found?.has(key) === (answer === 'done')) continue;
      const what = answer === 'done' ? 'was confirmed and is not there' : 'was refused and took effect';
      throw world.failure(what, new Violation(name, `the write of ${key} ${what}`));
    }
  }
}
