import { setTimeout as sleep } from 'node:timers/promises';
import type { LineChannel, LineChannelEvents } from '../../../host/json-rpc/line-channel.ts';
import { protocolVersion } from '../../../host/json-rpc/process-protocol.ts';
import { type Fields, isObject, parseExactly } from '../../../lib/json.ts';
import { type GuardedClient, objectIn } from '../../registrants/host/guarded-client.ts';
import type { Dialect, RemoteOrder } from '../../registrants/host/remote-runner.ts';
import { Session } from '../../registrants/host/remote-runner.ts';
import { checkpointTasks, type EarlierConfig, type EarlierState, earlierTypePrefix } from '../agent.ts';

/** The runner has a shorter limit for every request, and ends the channel then. */
const callTimeoutMs = 3_600_000;
const answerBytesMax = 2 * 1024 * 1024;
const stopTimeoutMs = 2_000;
const reasonLengthMax = 300;
const stateTriesMax = 3;
const statePauseMs = 100;

/** The container has answered, and refused. Any other error ends the instance. */
class Refused extends Error {}

interface Answer {
  status: number;
  /** Undefined unless the status is 200 and the body is a JSON object. */
  fields: Fields | undefined;
}

function refusal(what: string, { status, fields }: Answer): Refused {
  const { error } = fields ?? {};
  const why = fields === undefined ? `status ${status} without a JSON object` : JSON.stringify(error ?? fields);
  return new Refused(`its container refused the ${what}: ${why.slice(0, reasonLengthMax)}`);
}

/** An agent that `conclave deploy` made has only the configuration, and its type is the container's. */
function configOf({ agentType, target }: RemoteOrder): EarlierConfig {
  const given = parseExactly(target.config ?? '{}') as Fields;
  const plain = { agent_type: agentType, agent_config: given, resource_requirements: {} };
  return agentType.startsWith(earlierTypePrefix) ? { ...plain, ...given } : plain;
}

/** Plays the part of an agent's program for the runner, and calls the routes of the agent container for it. */
class EarlierChannel implements LineChannel {
  readonly #client: GuardedClient;
  readonly #order: RemoteOrder;
  readonly #session: Session;
  readonly #isNeededAt: IsNeededAt;
  /** Undefined until the container has taken the agent. */
  #state: EarlierState | undefined;
  /** The route for the state has answered with 200 in this session, so a later 404 does not mean that it is missing. */
  #hasStateRouteAnswered = false;
  /** Resolves when the deployment is over, with whether the container may have the agent. */
  #mayBeDeployed = Promise.resolve(false);
  /** A deployment outlasts the session, because the container goes on with it when its request is aborted. */
  readonly #deployment = new AbortController();

  constructor(client: GuardedClient, isNeededAt: IsNeededAt, order: RemoteOrder, events: LineChannelEvents) {
    this.#client = client;
    this.#isNeededAt = isNeededAt;
    this.#order = order;
    this.#session = new Session(order, 0, events);
  }

  send(line: string): void {
    const { id, method, params } = parseExactly(line) as { id?: number; method: string; params: Fields };
    // The only notification cancels a task, for which the container has no route.
    if (id === undefined) return;
    this.#session.onRequest();
    const reply = (part: object): void => this.#session.onLine(JSON.stringify({ jsonrpc: '2.0', id, ...part }));
    this.#answer(method, params).then(
      (result) => reply({ result }),
      (error: Error) => {
        if (error instanceof Refused) reply({ error: { code: 1, message: error.message } });
        else this.#session.lose(error.message);
      },
    );
  }

  async #answer(method: string, params: Fields): Promise<object> {
    if (method === 'describe') return { protocol: protocolVersion, state: 'json', epochs: true };
    if (method === 'handle') return this.#handle(String(params['id']), params['task']);
    if (method === 'ping') {
      const { status } = await this.#call('GET', '/health');
      if (status !== 200) throw new Error(`it answers /health with status ${status}`);
      return {};
    }
    // A `restore` also follows a failed task. The container has no route to undo one, and keeps the agent as it is.
    if (this.#state === undefined) {
      const deployed = this.#deploy(params['state'] as EarlierState | undefined);
      this.#mayBeDeployed = deployed.then(
        () => true,
        (error) => !(error instanceof Refused),
      );
      this.#state = await deployed;
    }
    return { state: this.#state };
  }

  async #deploy(before: EarlierState | undefined): Promise<EarlierState> {
    const { agent, target } = this.#order;
    const { agent_state: state = null } = before ?? {};
    const body = {
      ...configOf(this.#order),
      agent_id: agent,
      deployment_timestamp: new Date().toISOString().slice(0, -1),
      ...(before && { migration: true, previous_container: before.container_id, agent_state: state }),
    };
    const answer = await this.#call('POST', '/agents/deploy', body, this.#deployment.signal);
    if (answer.fields?.['success'] !== true) throw refusal('deployment', answer);
    return { container_id: target.registrant.id, deployment_details: answer.fields, agent_state: state };
  }

  async #handle(id: string, task: unknown): Promise<object> {
    const before = this.#state as EarlierState;
    const runs = task !== checkpointTasks.fetch && task !== checkpointTasks.drop;
    const result = runs ? await this.#run(id, task) : null;
    const state = task === checkpointTasks.drop ? null : await this.#fetchState(before, runs);
    this.#state = { ...before, agent_state: state };
    return { state: this.#state, result };
  }

  async #run(id: string, task: unknown): Promise<Fields> {
    // `parseExactly` keeps a long number as an object without a prototype.
    const fields = isObject(task) && Object.getPrototypeOf(task) !== null ? task : { payload: task };
    const answer = await this.#call('POST', '/task', { id, ...fields, agent_id: this.#order.agent });
    if (answer.fields === undefined || answer.fields['status'] === 'failed') throw refusal('task', answer);
    return answer.fields;
  }

  /**
   * Returns the state from before if the container has no route for it, like the standard one. The next task asks again,
   * because the same statuses may come from a proxy, or for an agent that has no state yet.
   */
  async #fetchState(before: EarlierState, isAfterTask: boolean): Promise<unknown> {
    for (let tries = 1; ; tries++) {
      const answer = await this.#call('GET', `/agents/${this.#order.agent}/state`);
      this.#hasStateRouteAnswered ||= answer.status === 200;
      if (answer.fields !== undefined) return answer.fields;
      if (!this.#hasStateRouteAnswered && [404, 405, 501].includes(answer.status)) return before.agent_state;
      if (tries === stateTriesMax) {
        const refused = refusal('request for the state', answer);
        // A task that has run can neither be acknowledged without its effect in the checkpoint, nor be reported as
        // failed. The instance ends, so that the checkpoint is deployed again and the task is repeated.
        throw isAfterTask ? new Error(refused.message) : refused;
      }
      await sleep(statePauseMs);
    }
  }

  async #call(method: string, path: string, body?: object, signal = this.#session.signal): Promise<Answer> {
    const { status, body: bytes } = await this.#client.request(this.#order.target.registrant.url + path, {
      method,
      ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
      timeoutMs: callTimeoutMs,
      bytesMax: answerBytesMax,
      signal,
    });
    return { status, fields: status === 200 ? objectIn(bytes, parseExactly) : undefined };
  }

  /** The route that stops an agent is optional. The container's own `/stop` would end all of its agents. */
  async end(): Promise<void> {
    this.#session.end();
    const { agent, target } = this.#order;
    const { url } = target.registrant;
    // A stop that overtook the deployment would leave the agent in the container.
    const timer = setTimeout(() => this.#deployment.abort(), this.#isNeededAt(agent, url) ? 0 : stopTimeoutMs);
    const mayBeDeployed = await this.#mayBeDeployed;
    clearTimeout(timer);
    if (!mayBeDeployed || this.#isNeededAt(agent, url)) return;
    const call = { method: 'POST', timeoutMs: stopTimeoutMs };
    await this.#client.request(`${url}/agents/${agent}/stop`, call).catch(() => {});
  }
}

/**
 * Whether the cluster still wants the agent in the container at this address, as after a change of its host. The
 * container knows no epochs, so a late stop would end the agent that the new host has deployed.
 */
export type IsNeededAt = (agent: string, url: string) => boolean;

/** The dialect of the earlier system's agent container (docs/extend/earlier-api.md). */
export const earlierDialect = (client: GuardedClient, isNeededAt: IsNeededAt): Dialect => ({
  open: (order, events) => new EarlierChannel(client, isNeededAt, order, events),
});
