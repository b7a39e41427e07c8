import { setTimeout as delay } from 'node:timers/promises';
import type { Artifact, StreamResponse, Task, TaskStatus } from '@a2a-js/sdk';
import { A2AError } from '@a2a-js/sdk/errors';
import { parseExactly } from '../../../../lib/json.ts';
import { flowLimits } from '../../../flows/model/limits.ts';
import { readApprovalId } from '../../../flows/model/requests.ts';
import type { RunAddress, RunSummary } from '../../../flows/model/views.ts';
import type { A2aExchange } from '../exchange.ts';
import { partOf } from './messages.ts';
import {
  artifactOf,
  artifactUpdate,
  EventSum,
  type Ids,
  idsOf,
  type Question,
  statusOf,
  type Wording,
} from './task-state.ts';

/** The query of a client that has gone stays at the agent for at most this long. The token is checked as often. */
const waitMs = 10_000;
/** Pause after the agent did not answer. */
const retryMs = 250;
/** Longer than an election. A node that is not ready for so long may be cut off, and others may reach the agent. */
const unreadyMsMax = 30_000;
const readyCheckMs = 1_000;

function cutOffError(taskId: string, reason: string): A2AError {
  const advice = `The task "${taskId}" is not cancelled. Use SubscribeToTask or GetTask at another node.`;
  const message = `This node has not been ready for ${unreadyMsMax / 1_000} s: ${reason}. ${advice}`;
  return new A2AError({ message, metadata: { code: 'leaderUnknown', status: '503', taskId } });
}

/** Reads a question at the agent that asks it. Undefined if that agent is of a type that the token may not read. */
export async function wordingOf(
  { flows }: A2aExchange,
  { approval, run }: Question,
  withDetails: boolean,
): Promise<Wording | undefined> {
  const { agent } = readApprovalId(approval);
  const isReadable = await flows.typeOfApproval(approval).then(
    () => true,
    (error) => (error.code === 'approvalUnknown' ? false : Promise.reject(error)),
  );
  if (!isReadable) return undefined;
  const open = await flows.query(agent, { kind: 'approvals', limit: flowLimits.listedMax, filter: { run } });
  const asked = open.find(({ id }) => id === approval);
  // The approval may have been answered since the event that the reader is at.
  const question =
    asked?.question ??
    (await flows.detail({ agent, run })).steps.find((step) => step.approval === approval)?.name ??
    '';
  return { question, ...(asked && withDetails && { details: parseExactly(await flows.text(asked.details)) }) };
}

/** Reads one task from the journal of its run, wherever the run's agent is. */
export class TaskReader {
  readonly sum: EventSum;
  readonly ids: Ids;
  readonly address: RunAddress;
  readonly #exchange: A2aExchange;

  constructor(exchange: A2aExchange, run: RunSummary) {
    this.sum = new EventSum(run);
    this.ids = idsOf(run);
    this.address = { agent: run.agent, run: run.id };
    this.#exchange = exchange;
  }

  get hasEnded(): boolean {
    return this.sum.standing.end !== undefined;
  }

  /** Whether the task has ended, or waits for an answer. */
  get isAtRest(): boolean {
    return this.hasEnded || this.sum.standing.asked !== undefined;
  }

  /** Reads the events that the run has now. It does not chase those that follow. */
  async catchUp(): Promise<this> {
    const { flows } = this.#exchange;
    const { position } = await flows.detail(this.address);
    while (this.sum.position < position) {
      const { events } = await flows.events(this.address, this.sum.position, 0);
      if (events.length === 0) break;
      for (const event of events) this.sum.add(event);
    }
    return this;
  }

  /** The task as far as it is read. To be called once. */
  async task(): Promise<Task> {
    const [status, result] = await Promise.all([this.#status(), this.#result()]);
    const artifacts = [...this.sum.takeStreams(), ...(result ? [result] : [])];
    return { ...this.ids, status, artifacts, history: [], metadata: undefined };
  }

  /** The updates from here on, until `isDone` holds for all events that the run has, or the client has gone. */
  async *updates(isDone: () => boolean): AsyncGenerator<StreamResponse> {
    const { sum, ids } = this;
    const { flows, response } = this.#exchange;
    while (!isDone() && !response.destroyed) {
      const page = await this.#insist(() => flows.events(this.address, sum.position, waitMs));
      for (const event of page.events) {
        const before = sum.standing;
        const update = sum.add(event);
        if (update !== undefined) yield update;
        if (sum.standing === before) continue;
        const [status, result] = await this.#insist(() => Promise.all([this.#status(), this.#result()]));
        if (result !== undefined) yield artifactUpdate(ids, result, false, true);
        const value = { taskId: ids.id, contextId: ids.contextId, status, metadata: undefined };
        yield { payload: { $case: 'statusUpdate', value } };
        if (this.hasEnded) return;
      }
    }
  }

  /** Waits for an answer, unless this node is not ready for long. One query may take longer, so a timer checks that. */
  #insist<T>(ask: () => Promise<T>): Promise<T> {
    const cutOff = Promise.withResolvers<never>();
    let unreadyMs = 0;
    const check = setInterval(() => {
      const { ready, reason } = this.#exchange.ready();
      unreadyMs = ready ? 0 : unreadyMs + readyCheckMs;
      if (unreadyMs >= unreadyMsMax) cutOff.reject(cutOffError(this.ids.id, reason));
    }, readyCheckMs).unref();
    return Promise.race([this.#retry(ask), cutOff.promise]).finally(() => clearInterval(check));
  }

  /** Asks again while the agent is recovered or moved, as long as the response is open and the token is valid. */
  async #retry<T>(ask: () => Promise<T>): Promise<T> {
    const { response, problemOf, endOfToken } = this.#exchange;
    for (;;) {
      const [answer] = await Promise.allSettled([ask()]);
      const refusal = endOfToken();
      if (refusal !== undefined) throw refusal;
      if (answer.status === 'fulfilled') return answer.value;
      if (response.destroyed || ![429, 503, 504].includes(problemOf(answer.reason).status)) throw answer.reason;
      await delay(retryMs, undefined, { ref: false });
    }
  }

  async #status(): Promise<TaskStatus> {
    const { standing } = this.sum;
    if (this.hasEnded || standing.asked === undefined) return statusOf(this.ids, standing);
    return statusOf(this.ids, standing, await wordingOf(this.#exchange, standing.asked, true));
  }

  async #result(): Promise<Artifact | undefined> {
    if (this.sum.standing.end?.status !== 'succeeded') return undefined;
    const { flows } = this.#exchange;
    const part = partOf(await flows.text((await flows.detail(this.address)).result ?? ''));
    return part && artifactOf('result', 'result', part);
  }
}
