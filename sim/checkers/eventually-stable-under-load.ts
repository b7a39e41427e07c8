import type { Report } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { BurstChecker } from '../clients/burst.ts';
import { Violation } from '../engine/checker.ts';

/** Allowance for headers, for the gossip beside a burst, and for a few repetitions, as a factor on the necessary bytes. */
const overheadMax = 1.5;

/**
 * A burst of large requests on narrow lines is no failure. No node is suspected, the leader stays, and little is sent twice:
 * repetitions of messages that are only queued would congest the lines further.
 */
export class StableUnderLoad implements BurstChecker {
  readonly name = 'eventually-stable-under-load';
  /** The term at the start of the burst; undefined outside it. */
  #term: number | undefined;

  begin(term: number): void {
    this.#term = term;
  }

  reported(node: NodeId, { kind, details }: Report): void {
    if (this.#term === undefined) return;
    if (kind === 'nodeSuspected') this.#fail(`${node} suspects the healthy node ${details['node']}`);
    if (kind === 'leaderElected' && Number(details['term']) > this.#term)
      this.#fail(`${details['leader']} replaces a healthy leader (${details['reason']})`);
  }

  end(sentBytes: number, necessaryBytes: number): void {
    this.#term = undefined;
    if (sentBytes > overheadMax * necessaryBytes)
      this.#fail(`the nodes send ${sentBytes} bytes where ${necessaryBytes} are necessary`);
  }

  #fail(what: string): never {
    throw new Violation(this.name, `during a burst of large requests, ${what}`);
  }
}
