import { majorityOf } from '../../../consensus/quorum.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const name = 'eventually-as-told';
const prefix = 'note-';
const everyMsMin = 200;
const everyMsMax = 1_200;
/** With those of the bursts, few enough for one page of keys. */
const notesMax = 50;
export const noteBurstsMax = 2;
/** More than the 16 requests that a leader has in flight to a follower. */
const burstWrites = 24;
/** Long enough that a leader seldom gets two writes together, and sends them in one request, ms. */
const burstEveryMs = 4;

/** Draws the number of bursts at a leader that was just cut off; none in most runs. */
export const drawNoteBursts = (random: Random): { noteBursts?: number } =>
  random.chance(0.4) ? { noteBursts: 1 + random.below(noteBurstsMax) } : {};

/** Errors that leave open whether the command took effect. */
const open: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['outcomeUnknown', 'deadlineExceeded', 'internal']);

/** Bursts of writes at the leader that the log elected last, when a fault cuts it off. */
interface Bursts {
  count: number;
  ledger: Pick<Ledger, 'leader' | 'term' | 'voters'>;
}

/**
 * A client that writes each key once, and never retries. What a node said about each write must be true at the end:
 * one that was confirmed took effect, and one that was refused did not.
 */
export class Notes implements Participant {
  readonly #world: World;
  readonly #random: Random;
  /** By key, the answer: whether the write took effect, as far as the client knows. */
  readonly #answers = new Map<string, 'done' | 'refused' | 'unknown'>();
  readonly #bursts: Bursts | undefined;
  /** The terms whose leaders got a burst. */
  readonly #burstTerms = new Set<number>();

  constructor(world: World, bursts?: Bursts) {
    this.#world = world;
    this.#random = world.random.fork('notes');
    this.#bursts = bursts;
  }

  /** Writes until `untilMs`. */
  begin(untilMs: number): void {
    this.#writeNext(0, untilMs);
    const world = this.#world;
    const bursts = this.#bursts;
    if (bursts === undefined) return;
    world.watch({
      acted: ({ kind }) => {
        // A fault may cut several links in one step.
        if (kind === 'fault' && world.nowMs < untilMs) world.timeline.after(0, () => this.#burstIfCutOff(bursts));
      },
    });
  }

  #writeNext(number: number, untilMs: number): void {
    const { timeline, running, nowMs } = this.#world;
    if (nowMs >= untilMs || number >= notesMax) return;
    if (running.length > 0) this.#write(this.#random.pick(running), `${prefix}${number}`);
    const next = running.length > 0 ? number + 1 : number;
    timeline.after(this.#random.between(everyMsMin, everyMsMax), () => this.#writeNext(next, untilMs));
  }

  /** A leader that has lost its majority and does not know it yet fills its windows, and gets a long uncommitted tail. */
  #burstIfCutOff({ count, ledger: { leader, term, voters } }: Bursts): void {
    const { network, timeline, running } = this.#world;
    if (leader === undefined || !running.includes(leader)) return;
    if (this.#burstTerms.size >= count || this.#burstTerms.has(term)) return;
    const reached = voters.filter((voter) => network.reaches(leader, voter) && network.reaches(voter, leader));
    if (reached.length >= majorityOf(voters.length)) return;
    this.#burstTerms.add(term);
    for (let i = 0; i < burstWrites; i++)
      timeline.after(i * burstEveryMs, () => this.#write(leader, `${prefix}${term}-${i}`));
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
