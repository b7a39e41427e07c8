import type { CircuitBreakerPolicy } from 'cockatiel';
import type { ServerBasis } from '../../../http/routes/route.ts';
import type { CallRequest } from '../../../kernel/interface/effect.ts';
import { ConclaveError } from '../../../kernel/model/errors.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { Registrant } from '../../registrants/registrant.ts';
import { hubErrors } from '../errors.ts';
import type { CallAnswer } from '../module.ts';

export interface BreakerLimits {
  /** Number of failures in a row that open a breaker. */
  failuresMax: number;
  /** Time after which an open breaker lets one request through. */
  halfOpenAfterMs: number;
  breakersMax: number;
}

/** When a circuit breaker opens and closes, and how many a node keeps. */
export const breakerLimits: BreakerLimits = { failuresMax: 5, halfOpenAfterMs: 10_000, breakersMax: 1_024 };

export interface BreakerView {
  target: string;
  state: 'closed' | 'open' | 'half_open';
  /** Requests that were answered, that failed, and that the open breaker refused. */
  answered: number;
  failed: number;
  refused: number;
}

interface Breaker {
  policy: CircuitBreakerPolicy;
  view: BreakerView;
  openedMs: number;
}

/** The target is unavailable, as opposed to refusing this request: no client's mistakes shut out the others. */
const isUnavailable = (error: unknown): boolean => error instanceof ConclaveError && error.code === 'proxyFailed';

/** The circuit breakers of one node, one for each target of the proxy. */
export class Breakers {
  readonly #limits: BreakerLimits;
  /** The least recently used one comes first, and is dropped when there are too many. */
  readonly #breakers = new Map<string, Breaker>();

  constructor(limits: BreakerLimits) {
    this.#limits = limits;
  }

  /** Makes a call unless the target's breaker is open. `isFailure`: whether an answer counts against the target. */
  async run(
    target: string,
    call: () => Promise<CallAnswer>,
    isFailure: (answer: CallAnswer) => boolean,
  ): Promise<CallAnswer> {
    const cockatiel = await import('cockatiel');
    const breaker = this.#breakers.get(target) ?? this.#create(cockatiel, target, isFailure);
    this.#breakers.delete(target);
    const [[oldest] = ['']] = this.#breakers.set(target, breaker);
    if (this.#breakers.size > this.#limits.breakersMax) this.#breakers.delete(oldest);
    try {
      return await breaker.policy.execute(call);
    } catch (error) {
      if (!cockatiel.isBrokenCircuitError(error)) throw error;
      breaker.view.refused += 1;
      const retryAfterMs = Math.max(1, Math.ceil(breaker.openedMs + this.#limits.halfOpenAfterMs - performance.now()));
      throw hubErrors.circuitOpen({ target, retryAfterMs });
    }
  }

  #create(cockatiel: typeof import('cockatiel'), target: string, isFailure: (answer: CallAnswer) => boolean): Breaker {
    const failures = cockatiel.handleWhen(isUnavailable).orWhenResult((answer) => isFailure(answer as CallAnswer));
    const policy = cockatiel.circuitBreaker(failures, {
      halfOpenAfter: this.#limits.halfOpenAfterMs,
      breaker: new cockatiel.ConsecutiveBreaker(this.#limits.failuresMax),
    });
    const view: BreakerView = { target, state: 'closed', answered: 0, failed: 0, refused: 0 };
    const breaker = { policy, view, openedMs: 0 };
    policy.onSuccess(() => void (view.answered += 1));
    policy.onFailure(({ handled }) => void (view[handled ? 'failed' : 'answered'] += 1));
    policy.onHalfOpen(() => void (view.state = 'half_open'));
    policy.onReset(() => void (view.state = 'closed'));
    policy.onBreak(() => {
      view.state = 'open';
      breaker.openedMs = performance.now();
    });
    return breaker;
  }

  views(): BreakerView[] {
    return [...this.#breakers.values()].map(({ view }) => view).sort((a, b) => (a.target < b.target ? -1 : 1));
  }
}

/** Calls a container through the guarded client. Rejects with an error whose `kind` is `tooLarge` if the answer is. */
type CallContainer = (
  url: string,
  call: Pick<CallRequest, 'method' | 'headers'> & {
    body?: Uint8Array;
    timeoutMs: number;
    bytesMax: number;
    followsRedirects: false;
  },
) => Promise<Omit<CallAnswer, 'headers'> & { headers: Record<string, unknown> }>;

/** What the hub's routes need of their node. */
export interface Hub {
  self: NodeId;
  breakers: Breakers;
  callContainer: CallContainer;
  /** Number of requests that wait for an inbox, and of those that wait for the target of the proxy. */
  open: { waits: number; proxied: number };
}

declare module '../../../http/routes/route.ts' {
  interface HostServices {
    /** The guarded client, through which the proxy calls containers. */
    callContainer: CallContainer;
    /** The containers with this id or name, by this node's log. */
    containersNamed(name: string): readonly Registrant[];
  }
  interface Api {
    hub: Hub;
  }
}

export const createHub = ({ self, callContainer }: ServerBasis): Hub => ({
  self,
  breakers: new Breakers(breakerLimits),
  callContainer,
  open: { waits: 0, proxied: 0 },
});
