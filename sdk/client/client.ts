import type { AsInput, AsJson, Flow } from '../flow/flow.ts';
import { newId } from './connection.ts';
import type { Nodes } from './nodes.ts';
import { type CallOptions, RunHandle } from './run-handle.ts';
import type { ApprovalList, FlowInfo, RunInfo, RunList, RunStatus } from './wire.ts';

/** What `flow()` returns, whatever its input and its output are. */
export interface AnyFlow {
  readonly name: string;
  body(run: never, input: never): unknown;
}

export type InputOf<F extends AnyFlow> = AnyFlow extends F ? unknown : AsInput<Parameters<F['body']>[1]>;
export type OutputOf<F extends AnyFlow> = AsJson<Awaited<ReturnType<F['body']>>>;

export interface StartOptions extends CallOptions {
  /** A second start with the same id and input returns the run that exists. */
  id?: string | undefined;
}

type StartArguments<Input> = undefined extends Input
  ? [input?: Input, options?: StartOptions]
  : [input: Input, options?: StartOptions];

export interface ListOptions extends CallOptions {
  /** Accepts a list without the agents that do not answer, which `silent_agents` names. By default the call waits for all. */
  partial?: boolean | undefined;
}

export interface RunFilter extends ListOptions {
  flow?: string | AnyFlow | undefined;
  status?: RunStatus | readonly RunStatus[] | undefined;
  /** Leaves out the runs that other runs called. */
  root?: boolean | undefined;
  limit?: number | undefined;
  /** The `next` of the previous answer. */
  before?: string | null | undefined;
}

export interface ApprovalFilter extends ListOptions {
  flow?: string | AnyFlow | undefined;
  /** The id of a run. */
  run?: string | undefined;
  limit?: number | undefined;
}

export interface AnswerOptions extends CallOptions {
  comment?: string | undefined;
}

export interface TaskOptions extends CallOptions {
  /** Tasks with the same id take effect once. */
  id?: string | undefined;
  /** Time limit of the task; 30 s by default. */
  ttlMs?: number | undefined;
  priority?: number | undefined;
  /** Tasks with the same key run one after the other. */
  key?: string | undefined;
}

const nameOf = (flow: string | AnyFlow): string => (typeof flow === 'string' ? flow : flow.name);

function queryOf({ flow, ...fields }: Omit<RunFilter & ApprovalFilter, 'signal'>): URLSearchParams {
  const given = Object.entries({ ...fields, flow: flow && nameOf(flow) }).filter(([, value]) => (value ?? '') !== '');
  return new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)]));
}

/** A cluster. Each method tries other nodes when one fails, takes effect once, and throws `ConclaveError`. */
export class Client {
  readonly #nodes: Nodes;

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /** Starts a run, and resolves when the start is durable. The flow, or `typeof` it, types the input and the result. */
  async start<F extends AnyFlow = Flow>(
    flow: F | string,
    ...[input, options]: StartArguments<InputOf<NoInfer<F>>>
  ): Promise<RunHandle<OutputOf<F>>> {
    const { id = newId(), signal } = options ?? {};
    const path = `/flows/${encodeURIComponent(nameOf(flow))}/runs`;
    const run = await this.#nodes.json<RunInfo>({ method: 'POST', path, body: { id, input }, id, signal });
    // The type finds the run even after a version that has no such flow.
    return new RunHandle(this.#nodes, run.type, run.id);
  }

  /** A run that was started before. No request is sent. */
  run<F extends AnyFlow = Flow>(flow: F | string, id: string): RunHandle<OutputOf<F>> {
    return new RunHandle(this.#nodes, nameOf(flow), id);
  }

  runs({ signal, ...filter }: RunFilter = {}): Promise<RunList> {
    return this.#nodes.json({ method: 'GET', path: `/runs?${queryOf(filter)}`, signal });
  }

  async flows({ signal }: CallOptions = {}): Promise<FlowInfo[]> {
    return (await this.#nodes.json<{ flows: FlowInfo[] }>({ method: 'GET', path: '/flows', signal })).flows;
  }

  /** The approvals that runs wait for. */
  approvals({ signal, ...filter }: ApprovalFilter = {}): Promise<ApprovalList> {
    return this.#nodes.json({ method: 'GET', path: `/approvals?${queryOf(filter)}`, signal });
  }

  approve(approval: string, options: AnswerOptions = {}): Promise<RunInfo> {
    return this.#answer(approval, true, options);
  }

  reject(approval: string, options: AnswerOptions = {}): Promise<RunInfo> {
    return this.#answer(approval, false, options);
  }

  /**
   * Gives an ordinary agent a task, and resolves with its result. A frozen node looks like a slow task, so the call leaves
   * a node only after `silenceMs`; with a shorter `ttlMs` it fails there with `unreachable`.
   */
  async task<Result = unknown>(agent: string, payload: unknown, options: TaskOptions = {}): Promise<AsJson<Result>> {
    const { id = newId(), ttlMs = 30_000, priority, key, signal } = options;
    const endMs = performance.now() + ttlMs;
    const answer = await this.#nodes.json<{ result: AsJson<Result> }>({
      method: 'POST',
      path: `/cluster/agents/${encodeURIComponent(agent)}/tasks`,
      body: () => ({ payload, priority, key, ttl_ms: Math.max(1, Math.ceil(endMs - performance.now())) }),
      id,
      withinMs: ttlMs,
      signal,
    });
    return answer.result;
  }

  #answer(approval: string, approved: boolean, { comment, signal }: AnswerOptions): Promise<RunInfo> {
    const path = `/approvals/${encodeURIComponent(approval)}`;
    return this.#nodes.json({ method: 'POST', path, body: { approved, comment }, id: newId(), signal });
  }
}
