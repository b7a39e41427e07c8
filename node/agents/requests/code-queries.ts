import type { Context } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import type { Done, OperationOf } from '../../kernel/interface/operation.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { Hosting } from '../hosting/hosting.ts';
import type { Instance } from '../hosting/instance.ts';
import { nodeCodeOf } from '../model/node-code.ts';

interface OpenQuery {
  instance: Instance;
  /** The start of the code that was asked. After a restart, its answer may show a step that was never recorded. */
  start: number;
  untilMs: number;
  done: Done<'query'>;
}

const openMax = 10_000;

/** The questions that the code of agents at this host has not answered yet. */
export class Queries {
  readonly #context: Context;
  readonly #hosting: Pick<Hosting, 'get'>;
  /** By request: a request that is sent again joins its first attempt. */
  readonly #open = new Map<string, OpenQuery>();

  constructor(context: Context, hosting: Pick<Hosting, 'get'>) {
    this.#context = context;
    this.#hosting = hosting;
  }

  ask(request: string, { agent, question, ttlMs }: Omit<OperationOf<'query'>, 'type'>, done: Done<'query'>): void {
    const instance = this.#hosting.get(agent);
    if (instance === undefined || !this.#isReady(instance)) return done(refusal(errors.agentNotReady({ agent })));
    if (nodeCodeOf(instance.assignment.source) === undefined) {
      return done(refusal(errors.bodyMalformed({ reason: `the code of ${agent} answers no queries` })));
    }
    const known = this.#open.get(request);
    if (known !== undefined && this.#isStanding(known)) return void (known.done = done);
    if (this.#open.size >= openMax) {
      return done(refusal(errors.backlogFull({ what: 'queries at the host', max: openMax })));
    }
    const { starts: start, epoch } = instance.runner;
    this.#open.set(request, { instance, start, untilMs: this.#context.nowMs + ttlMs, done });
    this.#context.out.push({ type: 'queryAgent', agent, epoch, request, question });
  }

  /** The runner's events are in order, so the instance has recorded every step that the answer has seen. */
  onAnswered({ request, answer }: EventOf<'agentQueried'>): void {
    const open = this.#open.get(request);
    if (open === undefined) return;
    this.#open.delete(request);
    const { instance, done } = open;
    const refuse = (): void => done(refusal(errors.agentNotReady({ agent: instance.name })));
    const isRead =
      this.#isStanding(open) && instance.read((read) => (read ? done({ ok: true, result: answer }) : refuse()));
    if (!isRead) refuse();
  }

  /** A long poll at code that the decision has stopped is refused at once, so that its entry node asks the next instance. */
  onDecided(agent: string): void {
    for (const [request, open] of this.#open)
      if (open.instance.name === agent && !this.#isStanding(open)) this.#refuse(request, open);
  }

  tick(): void {
    for (const [request, open] of this.#open) {
      if (!this.#isStanding(open)) this.#refuse(request, open);
      // The entry node itself ends a request whose time is up.
      else if (this.#context.nowMs >= open.untilMs) this.#open.delete(request);
    }
  }

  #refuse(request: string, { instance, done }: OpenQuery): void {
    this.#open.delete(request);
    done(refusal(errors.agentNotReady({ agent: instance.name })));
  }

  #isReady(instance: Instance): boolean {
    return instance.runner.isReady && instance.seal.sealedFor === undefined;
  }

  #isStanding({ instance, start }: OpenQuery): boolean {
    return this.#isReady(instance) && instance.runner.starts === start;
  }
}
