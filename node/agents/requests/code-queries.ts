import { type Origin, restoreLimits } from '../../features/backup/restore/restore.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import type { NodeCodeType } from '../../kernel/interface/flow-operations.ts';
import type { Done, OperationOf } from '../../kernel/interface/operation.ts';
import { type Check, checkConsistency, checkRead } from '../../kernel/interface/operation-check.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Hosting } from '../hosting/hosting.ts';
import type { Instance } from '../hosting/instance.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { isAnswering } from '../registry/agent-silence.ts';
import { isInert } from '../registry/pauses.ts';

interface OpenQuery {
  instance: Instance;
  /** The start of the code that was asked. After a restart, its answer may show a step that was never recorded. */
  start: number;
  untilMs: number;
  done: Done<'query'>;
}

const openMax = 10_000;
const questionLengthMax = 4_096;

export const checkQuery: Check = (f) =>
  typeof f.question === 'string' && f.question.length <= questionLengthMax ? checkRead(f) : 'question';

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

  ask(request: string, { agent, question, ttlMs }: OperationOf<'query'>, done: Done<'query'>): void {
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

export const checkNodeCodeTypes: Check = (f) => (typeof f.code === 'string' ? checkConsistency(f) : 'code');

/** A full list of earlier incarnations may have lost its first entries. */
const firstCreatedOf = ({ formerly }: Origin): number =>
  formerly.length < restoreLimits.formerlyMax ? (formerly[0] ?? 0) : 0;

/** The types that run this part of the node's program. All nodes list the agents of a type in the same order. */
export function nodeCodeTypes(state: ClusterState, code: string): NodeCodeType[] {
  const types = [...state.types.values()].filter(({ source }) => nodeCodeOf(source) === code);
  return types.map(({ type, source }) => ({
    type,
    source,
    agents: state.agents
      .ofType(type)
      .map((agent) => ({
        id: agent.id,
        created: agent.created,
        ...(agent.origin && { firstCreated: firstCreatedOf(agent.origin) }),
        ...(state.closedAgents.has(agent.id) && { isClosed: true as const }),
        ...(isInert(agent) && { isInert: true as const }),
        host: isAnswering(state, agent) ? agent.placement?.host : undefined,
      }))
      .sort((a, b) => a.created - b.created || (a.id < b.id ? -1 : 1)),
  }));
}
