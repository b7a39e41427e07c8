import type { Context } from '../../interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../interface/operation.ts';
import { errors, refusal } from '../../model/errors.ts';
import { RecentSet } from '../../primitives/recent-set.ts';

const runningMax = 64;
const rememberedMax = 4_096;

/** The HTTP requests that other nodes have passed to this one. The host answers each from its own API. */
export class NodeCalls {
  readonly #context: Context;
  readonly #running = new Map<string, Done<'nodeCall'>>();
  /** The latest requests: one that the network delivers twice is served once. */
  readonly #seen = new RecentSet(rememberedMax);

  constructor(context: Context) {
    this.#context = context;
  }

  serve(request: string, { call, ttlMs }: OperationOf<'nodeCall'>, done: Done<'nodeCall'>): void {
    if (this.#seen.has(request)) return;
    this.#seen.add(request);
    if (this.#running.size >= runningMax) {
      return done(refusal(errors.backlogFull({ what: 'proxied requests at the target node', max: runningMax })));
    }
    this.#running.set(request, done);
    this.#context.out.push({ type: 'serveCall', request, call, ttlMs });
  }

  onServed(request: string, outcome: Outcome<'nodeCall'>): void {
    const done = this.#running.get(request);
    this.#running.delete(request);
    done?.(outcome);
  }
}
