import type { Hosting } from '../../hosting/hosting.ts';
import type { Context } from '../../interface/context.ts';
import type { Done, OperationOf } from '../../interface/operation.ts';
import { errors, refusal } from '../../model/errors.ts';

interface Wait {
  sequence: number;
  untilMs: number;
  done: Done<'nextStep'>;
}

const waitsOfAgentMax = 256;

/** The requests that wait at this host for an agent's next step, so that their clients need not poll its state. */
export class StepWaits {
  readonly #context: Context;
  readonly #hosting: Pick<Hosting, 'get'>;
  /** By agent and request: a request that is sent again replaces itself. */
  readonly #waits = new Map<string, Map<string, Wait>>();

  constructor(context: Context, hosting: Pick<Hosting, 'get'>) {
    this.#context = context;
    this.#hosting = hosting;
  }

  add(request: string, { agent, sequence, ttlMs }: OperationOf<'nextStep'>, done: Done<'nextStep'>): void {
    const waits = this.#waits.get(agent) ?? new Map<string, Wait>();
    if (waits.size >= waitsOfAgentMax && !waits.has(request)) {
      return done(refusal(errors.backlogFull({ what: `requests that wait for ${agent}`, max: waitsOfAgentMax })));
    }
    this.#waits.set(agent, waits.set(request, { sequence, untilMs: this.#context.nowMs + ttlMs, done }));
    this.look(agent);
  }

  /** Answers the requests for an agent that has taken a step, or has left this host. */
  look(agent: string): void {
    const waits = this.#waits.get(agent);
    if (waits === undefined) return;
    const latest = this.#hosting.get(agent)?.sequence;
    for (const [request, { sequence, untilMs, done }] of waits) {
      if (sequence === latest && this.#context.nowMs < untilMs) continue;
      waits.delete(request);
      // The entry node itself ends a request whose time is up.
      if (latest === undefined) done(refusal(errors.agentNotReady({ agent })));
      else if (sequence !== latest) done({ ok: true, result: { agent } });
    }
    if (waits.size === 0) this.#waits.delete(agent);
  }

  tick(): void {
    for (const agent of this.#waits.keys()) this.look(agent);
  }
}
