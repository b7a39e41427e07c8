import type { CallDemand, ModelCall } from '../../../node/features/flows/model/model-call.ts';
import { lostOutputOf } from '../../../node/features/flows/model/model-call.ts';
import type { Random } from '../../engine/random.ts';
import type { Reply, Work } from './border.ts';
import type { Fact, FactOf, Place } from './facts.ts';
import { refusedName, type StepAction } from './script.ts';

/** The instance of a flow agent from which a step calls. */
export interface Caller {
  place(): Place;
  later(afterMs: number, run: () => void): void;
  whenStepKnown(header: string, done: () => void): void;
  beginModelCall(header: string, request: string): ModelCall | 'over' | undefined;
  /** The attempts that wait for a reservation or the provider, by the key of the call. */
  underWay: Map<string, ((reply: Reply) => void)[]>;
  /** The marks of the calls that are at the provider. */
  sent: Set<string>;
}

interface GatewayInit {
  random: Random;
  busyChance: number;
  mark(): string;
  note(fact: Fact): void;
}

/** One request of a step. `request` names it for the checkers. */
interface Exchange {
  caller: Caller;
  call: ModelCall;
  action: StepAction;
  request: string;
  demand: CallDemand;
  /** The mark of the answer. */
  answer: string;
  release(): void;
}

const over: Reply = { error: { name: 'AbortError', message: 'The step is over.' } };
const refused = { error: { name: refusedName, message: 'The budget has no room.', status: 402 } };

/** One token of each call is input. */
const lostTokensOf = (outputMax = Infinity): number => 1 + lostOutputOf(outputMax);

/**
 * A provider of models behind a gateway. As the production gateway, this asks the journal first, joins a call under way,
 * reserves against budgets, caps the output, and answers after `keep`.
 */
export class Gateway {
  readonly #init: GatewayInit;
  /** By instance of an agent: the answers that were cut, and whose cost may not be durable yet. */
  readonly #cuts = new WeakMap<Caller['underWay'], FactOf<'cutCounted'>[]>();

  constructor(init: GatewayInit) {
    this.#init = init;
  }

  ask(
    caller: Caller,
    { index, header }: Extract<Work, { type: 'model' }>,
    { action, request }: Pick<Exchange, 'action' | 'request'>,
    done: (reply: Reply) => void,
  ): void {
    const { mark, note } = this.#init;
    const call = caller.beginModelCall(header, action.requests[index] ?? '');
    const answerLater = (reply: Reply): void => caller.later(1, () => done(reply));
    if (typeof call !== 'object') return answerLater(over);
    if (typeof call.kept === 'string') {
      note({ type: 'answerReused', at: caller.place(), request, answer: call.kept });
      return answerLater({ value: call.kept });
    }
    if (caller.underWay.get(call.key)?.push(done)) return;
    caller.underWay.set(call.key, [done]);
    const token = { tokens: 1, usd: 0 };
    const demand = { input: token, perToken: token, outputMin: 1, outputMax: action.outputMax };
    this.#reserve({ caller, call, action, request, demand, answer: mark(), release() {} });
  }

  #reserve(exchange: Exchange): void {
    const { caller, call, demand } = exchange;
    if (call.isBudgeted) this.#noteRisk(exchange, lostTokensOf(demand.outputMax));
    const cuts = (call.isBudgeted && this.#cuts.get(caller.underWay)?.splice(0)) || [];
    exchange.release = call.admit(call.isBudgeted ? demand : undefined, ({ refusal, outputMax = Infinity }) => {
      // The grant is durable, and so is all that the instance has written before.
      if (refusal === undefined) for (const cut of cuts) this.#init.note(cut);
      if (refusal === 'spent') this.#noteRisk(exchange, 0);
      caller.later(0, () => (refusal === undefined ? this.#send(exchange, outputMax) : this.#fail(exchange, refused)));
    });
  }

  #send(exchange: Exchange, outputMax: number): void {
    const { random, busyChance, note } = this.#init;
    const { caller, call, action, request, answer } = exchange;
    const lostTokens = lostTokensOf(outputMax);
    if (call.isBudgeted) this.#noteRisk(exchange, lostTokens);
    if (random.chance(busyChance)) {
      const busy = { status: 429, headers: { 'retry-after-ms': String(random.pick([20, 200, 1_200])) } };
      return this.#fail(exchange, { error: { name: 'RateLimitError', message: 'Too many requests.', ...busy } });
    }
    const tokens = Math.min(action.tokens, 1 + outputMax);
    note({ type: 'paid', at: caller.place(), step: action.id, request, answer, tokens, lostTokens });
    caller.sent.add(answer);
    caller.later(random.pick([5, 50, 300]), () => {
      caller.sent.delete(answer);
      if (tokens < action.tokens) this.#cut(exchange, outputMax);
      else this.#keep(exchange);
    });
  }

  #cut(exchange: Exchange, outputTokens: number): void {
    const { caller, call, action, demand, answer } = exchange;
    const tokens = 1 + outputTokens;
    call.cut(demand, outputTokens, { tokens, usd: 0 });
    const earlier = this.#cuts.get(caller.underWay) ?? [];
    this.#cuts.set(caller.underWay, [...earlier, { type: 'cutCounted', step: action.id, answer, tokens }]);
    this.#fail(exchange, refused);
  }

  #keep(exchange: Exchange): void {
    const { caller, call, action, request, answer } = exchange;
    const { id: step, tokens } = action;
    call.keep(answer, { tokens, usd: 0 }, (isKept) => {
      if (isKept) this.#init.note({ type: 'answerKept', at: caller.place(), step, request, tokens, answer });
      if (isKept) this.#noteRisk(exchange, 0);
      this.#end(exchange, isKept ? { value: answer } : over);
    });
    exchange.release();
  }

  #fail(exchange: Exchange, reply: Reply): void {
    exchange.call.abandon();
    exchange.release();
    this.#end(exchange, reply);
  }

  #end({ caller, call }: Exchange, reply: Reply): void {
    const waiting = caller.underWay.get(call.key) ?? [];
    caller.underWay.delete(call.key);
    for (const done of waiting) caller.later(1, () => done(reply));
  }

  #noteRisk({ action, answer }: Exchange, lostTokens: number): void {
    this.#init.note({ type: 'atRisk', step: action.id, answer, lostTokens });
  }
}
