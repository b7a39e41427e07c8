import { Allowance, covers, limitsOf, loanMs, noShare, plus } from '../../../node/features/gateway/loans.ts';
import type { Provider, Share } from '../../../node/features/gateway/schemas.ts';
import { agentsOfDayMax } from '../../../node/features/gateway/settings.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { dropping, droppingFrom, omit, type Workload } from '../../harness/workload.ts';
import type { SimRunner } from '../../world/agents.ts';
import { type Attempt, type Demand, demandOf, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';

export interface GatewaySettings {
  /** Longest pause between two calls in the cluster, ms. */
  thinkMsMax: number;
  limit: Pick<Provider, 'requestsPerMinute' | 'tokensPerMinute'>;
  /** Whether estimates differ, and calls may end after their loans. */
  hasMixedCalls?: boolean;
}

const drawGateways = (random: Random): GatewaySettings | undefined =>
  random.chance(0.25)
    ? {
        thinkMsMax: random.pick([400, 600]),
        limit: random.pick([{ requestsPerMinute: 8 }, { requestsPerMinute: 16 }, { tokensPerMinute: 800 }]),
        hasMixedCalls: random.chance(0.75),
      }
    : undefined;

/** What the gateway of one process keeps in memory. */
interface Gateway {
  readonly node: NodeId;
  allowance: Allowance;
  isBorrowing: boolean;
  isReporting: boolean;
  /** The id of the batch of usage that is sent next, unless a new one is due. */
  batch?: string | undefined;
}

const day = '2026-01-01';
const estimatedTokens = 100;
const mixedEstimates = [20, 100, 100, 300, 800];
const callMsMax = 2 * loanMs;
/** The limits hold for a minute if clocks differ in speed by 1 %. Here they differ by a third, so less time is judged. */
const windowMs = 30_000;
/** Probability that a gateway sends a confirmed batch again, as it does after an unknown outcome. */
const repeatChance = 0.5;

/**
 * The model gateways of the nodes, without HTTP. Each borrows from the limit of one provider with the production
 * `Allowance`, and reports batches of usage. All calls together must keep to the limit, and each batch must count once.
 *
 * Checks `anytime-within-limits`: the calls keep to the limit in any 30 s, since simulated clocks differ too much to
 * judge a whole minute.
 */
class Gateways implements Participant {
  readonly #world: World;
  readonly #settings: GatewaySettings;
  readonly #random: Random;
  readonly #provider: Provider;
  /** By the runner of agents, which each process has anew. */
  readonly #gateways = new WeakMap<SimRunner, Gateway>();
  /** The calls of the last `windowMs`. */
  #calls: (Share & { atMs: number })[] = [];
  /** By id. A batch is one request of an agent that has the batch's id as its name. */
  readonly #batches = new Map<string, { node: NodeId; isConfirmed: boolean }>();
  #provided: 'no' | 'asked' | 'yes' = 'no';

  constructor(world: World, settings: GatewaySettings) {
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('gateways');
    this.#provider = { name: 'limited', url: 'http://provider.invalid', models: ['limited'], ...settings.limit };
  }

  /** Calls and reports until `untilMs`. */
  begin(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return;
    world.timeline.after(this.#random.between(0, this.#settings.thinkMsMax), () => this.begin(untilMs));
    // A pause may stop the clock, and the limits hold only with clocks that go on.
    for (const node of world.nodes)
      if (world.host(node).state === 'paused') this.#gatewayOf(node).allowance = new Allowance();
    if (world.running.length === 0) return;
    const gateway = this.#gatewayOf(this.#random.pick(world.running));
    if (this.#provided !== 'yes') return this.#provide(gateway.node);
    const estimate = this.#settings.hasMixedCalls ? this.#random.pick(mixedEstimates) : estimatedTokens;
    this.#borrow(gateway, this.#call(gateway, estimate) ? [] : [estimate]);
    if (this.#random.chance(0.5)) this.#report(gateway);
  }

  /** Each node must get an answer when it asks for a loan. The limit may be used up, so it need not get one. */
  demands({ nodes }: Majority): Demand[] {
    return nodes.map((node) => {
      const attempt: Attempt = (done) => {
        if (this.#world.host(node).state !== 'running') return done(false);
        if (!this.#borrow(this.#gatewayOf(node), [estimatedTokens], done)) done(false);
      };
      return demandOf(`the gateway of ${node} can ask for a loan`, attempt, () => this.#provided === 'yes');
    });
  }

  /** Compares the usage that the cluster shows with the batches, when all requests are answered. */
  judge(withinMs: number): void {
    const world = this.#world;
    let rows: Results['usage'] | undefined;
    const read = (): void =>
      this.#ask<'usage'>(
        this.#random.pick(world.running),
        { type: 'usage', from: day, consistency: 'linearizable' },
        (result) => {
          rows = result;
          if (rows === undefined) world.timeline.after(this.#settings.thinkMsMax, read);
        },
      );
    read();
    world.runUntil(() => rows !== undefined, withinMs, 'a read of the usage', 'eventually-progress');
    for (const [id, { isConfirmed }] of this.#batches) {
      const count = rows?.find(({ agent }) => agent === id)?.requests ?? 0;
      if (count === 1 || (count === 0 && !isConfirmed)) continue;
      const what = `the usage of ${id} is counted ${count} times`;
      throw world.failure(what, new Violation('eventually-counted', what));
    }
  }

  /** The gateway of a node that is not off. */
  #gatewayOf(node: NodeId): Gateway {
    const process = this.#world.host(node).runner as SimRunner;
    const known = this.#gateways.get(process);
    const gateway = known ?? { node, allowance: new Allowance(), isBorrowing: false, isReporting: false };
    this.#gateways.set(process, gateway);
    return gateway;
  }

  #provide(node: NodeId): void {
    if (this.#provided === 'asked') return;
    this.#provided = 'asked';
    this.#ask(node, { type: 'setProvider', provider: this.#provider }, (result) => {
      this.#provided = result === undefined ? 'no' : 'yes';
    });
  }

  /** Returns whether the node's loans had capacity for the call. No call uses more than its estimate. */
  #call({ node, allowance }: Gateway, estimate: number): boolean {
    const { nowMs } = this.#world;
    const settle = allowance.take(estimate, this.#world.clockMs(node));
    if (settle === undefined) return false;
    const tokens = this.#random.pick([estimate / 2, estimate]);
    if (!this.#settings.hasMixedCalls) settle(tokens);
    else this.#world.timeline.after(this.#random.between(0, callMsMax), () => settle(tokens));
    this.#calls = [...this.#calls.filter(({ atMs }) => nowMs - atMs < windowMs), { atMs: nowMs, requests: 1, tokens }];
    const used = this.#calls.reduce(plus, noShare);
    if (covers(limitsOf(this.#provider), used)) return true;
    const what = `${used.requests} calls with ${used.tokens} tokens exceed ${JSON.stringify(this.#settings.limit)}`;
    throw new Violation('anytime-within-limits', `with a call on ${node}, ${what}`);
  }

  /** Returns whether a request was due. */
  #borrow(gateway: Gateway, waiting: readonly number[], done?: (isAnswered: boolean) => void): boolean {
    const { node, allowance } = gateway;
    const askedMs = this.#world.clockMs(node);
    const borrowing = gateway.isBorrowing ? undefined : allowance.next(waiting, askedMs);
    if (borrowing === undefined) return false;
    gateway.isBorrowing = true;
    this.#ask<'borrow'>(node, { type: 'borrow', provider: this.#provider.name, node, ...borrowing }, (result) => {
      gateway.isBorrowing = false;
      done?.(result !== undefined);
      if (result?.loan === undefined) return;
      allowance.add(result.loan.id, result.loan, askedMs);
      if (waiting[0] !== undefined && allowance === gateway.allowance) this.#call(gateway, waiting[0]);
    });
    return true;
  }

  #report(gateway: Gateway): void {
    // Beyond this limit the usage of further agents is summed up in one row, and could not be compared.
    if (gateway.isReporting || this.#batches.size >= agentsOfDayMax) return;
    const { node, batch: id = `batch-${this.#batches.size + 1}` } = gateway;
    if (!this.#batches.has(id)) this.#batches.set(id, { node, isConfirmed: false });
    gateway.isReporting = true;
    const row = { day, agentType: 'caller', agent: id, requests: 1, inputTokens: 1, outputTokens: 1, usd: 0 };
    this.#ask(node, { type: 'reportUsage', node, id, rows: [row] }, (result) => {
      gateway.isReporting = false;
      if (result !== undefined) this.#batches.set(id, { node, isConfirmed: true });
      gateway.batch = result === undefined || this.#random.chance(repeatChance) ? id : undefined;
    });
  }

  /** `done` gets no result after an error, or the end of the process. */
  #ask<T extends Operation['type']>(node: NodeId, operation: Operation, done: (result?: Results[T]) => void): void {
    this.#world.request(node, operation, ({ outcome }) => {
      if (outcome?.ok === false && outcome.error.code === 'bodyMalformed')
        throw new Violation('eventually-counted', outcome.error.message);
      done(outcome?.ok ? (outcome.result as Results[T]) : undefined);
    });
  }
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Model gateways that borrow from a provider's limit and report usage; none when omitted. */
    gateways?: GatewaySettings;
  }
}

export const gatewayWorkload: Workload = {
  // The gateways take the administrator's place, so that a run has no more commands than without them.
  adapt({ random }, plan) {
    const gateways = plan.administrator && drawGateways(random.fork('gateways'));
    return gateways ? { ...omit(plan, 'administrator', 'rareOperations'), gateways } : plan;
  },
  validate: ({ gateways }) => ({ gateways: typeof (gateways?.hasMixedCalls ?? false) === 'boolean' }),
  simplifications: [...dropping('gateways'), ...droppingFrom('gateways', 'hasMixedCalls')],
  start: ({ world, plan }) => plan.gateways && { participants: [new Gateways(world, plan.gateways)] },
};
