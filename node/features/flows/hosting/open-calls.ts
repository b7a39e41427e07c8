import { windDown } from '../../../agents/model/node-code.ts';
import type { Verdict } from '../model/model-call.ts';
import type { FlowPorts } from './ports.ts';

/** Asks the budgets for a call. Returns the release, which also withdraws a request that is not decided. */
export type Reserve = (done: (verdict: Verdict) => void) => () => void;

interface Call {
  reserve: Reserve;
  done(verdict: Verdict): void;
  /** The reservation that the call has, or waits for. */
  asked?: { release(): void } | undefined;
}

/** Knows which model calls of an agent are at their providers, and holds new ones back while the agent winds down. */
export class OpenCalls {
  readonly #ports: Pick<FlowPorts, 'later'>;
  readonly #unsent = new Set<Call>();
  readonly #sent = new Set<Call>();
  /** Set during a wind-down. */
  #cancelLease: (() => void) | undefined;
  #onQuiet: (() => void) | undefined;
  #isStopped = false;

  constructor(ports: Pick<FlowPorts, 'later'>) {
    this.#ports = ports;
  }

  /** See `ModelCall.admit`. */
  admit(reserve: Reserve, done: Call['done']): () => void {
    const call: Call = { reserve, done };
    if (this.#isStopped) done({ refusal: 'stopped' });
    else {
      this.#unsent.add(call);
      this.#ask(call);
    }
    return () => {
      this.#unsent.delete(call);
      this.#sent.delete(call);
      this.#release(call);
      this.#tellIfQuiet();
    };
  }

  /** Sends no call for the time of a lease, and calls `onQuiet` once none is open. A further call replaces both. */
  windDown(onQuiet: () => void): void {
    this.#cancelLease?.();
    this.#cancelLease = this.#ports.later(windDown.leaseMs, () => {
      this.#cancelLease = this.#onQuiet = undefined;
      for (const call of this.#unsent) this.#ask(call);
    });
    this.#onQuiet = onQuiet;
    // The next host would count a granted reservation as a lost call. A release may grant the next in line.
    for (const call of [...this.#unsent].reverse()) this.#release(call);
    this.#tellIfQuiet();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelLease?.();
    this.#onQuiet = undefined;
    const unsent = [...this.#unsent];
    this.#unsent.clear();
    for (const { done } of unsent) done({ refusal: 'stopped' });
  }

  #ask(call: Call): void {
    if (this.#cancelLease !== undefined) return;
    const asked = { release(): void {} };
    call.asked = asked;
    asked.release = call.reserve((verdict) => {
      if (call.asked !== asked || !this.#unsent.delete(call)) return;
      if (verdict.refusal === undefined) this.#sent.add(call);
      call.done(verdict);
    });
  }

  #release(call: Call): void {
    const { asked } = call;
    call.asked = undefined;
    asked?.release();
  }

  #tellIfQuiet(): void {
    if (this.#sent.size > 0) return;
    const onQuiet = this.#onQuiet;
    this.#onQuiet = undefined;
    onQuiet?.();
  }
}
