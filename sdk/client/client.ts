import { msOf } from '../flow/duration.ts';
import type { AsInput, AsJson, Duration, Flow } from '../flow/flow.ts';
import { newId } from './connection.ts';
import { ConclaveError } from './errors.ts';
import type { Nodes } from './nodes.ts';
import { type CallOptions, RunHandle } from './run-handle.ts';
import type { ApprovalList, FlowInfo, RowKey, RowList, RunInfo, RunList, RunStatus } from './wire.ts';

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
  /** By these `runs` finds the run. */
  labels?: Labels | undefined;
}

export type Labels = Readonly<Record<string, string | number>>;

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
  /** A run has to have all of them. */
  labels?: Labels | undefined;
  /** Runs that were started at this time or later, and before the second. A duration counts back from now. */
  since?: Date | Duration | undefined;
  until?: Date | Duration | undefined;
  /** Runs whose id begins with this. The list is then in the order of the ids. */
  prefix?: string | undefined;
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
  /** Tasks with the same id take effect once: for 24 hours, unless the agent's type says otherwise. */
  id?: string | undefined;
  /** Time limit of the task; 30 s by default. */
  ttlMs?: number | undefined;
  priority?: number | undefined;
  /** Tasks with the same key run one after the other. */
  key?: string | undefined;
}

export interface RowFilter extends CallOptions {
  /** A tuple: the keys that begin with these parts. A string: those whose first part begins with it. */
  prefix?: RowKey | undefined;
  /** The least key, and the least one that is left out. */
  start?: RowKey | undefined;
  end?: RowKey | undefined;
  reverse?: boolean | undefined;
  limit?: number | undefined;
  /** The `next` of the previous answer. */
  after?: string | null | undefined;
}

/** `code`: how a node refuses an id that is too old. */
const wasNeverRun =
  (code: string) =>
  (error: unknown): boolean =>
    error instanceof ConclaveError && error.code === code && error.details['may_have_happened'] !== true;

const nameOf = (flow: string | AnyFlow): string => (typeof flow === 'string' ? flow : flow.name);

const timeOf = (time: Date | Duration | undefined): string | undefined =>
  time === undefined ? undefined : (time instanceof Date ? time : new Date(Date.now() - msOf(time))).toISOString();

/** A node would read a number as a string, and an absent key as a request for all rows. */
function keyText(key: RowKey): string {
  if (typeof key === 'string' || Array.isArray(key)) return JSON.stringify(key);
  throw new TypeError(
    `The key ${String(key)} is neither a string nor a list such as ['price', 7]. No request was sent.`,
  );
}

function queryOf({
  flow,
  labels = {},
  since,
  until,
  ...others
}: Omit<RunFilter & ApprovalFilter, 'signal'>): URLSearchParams {
  const fields = { ...others, since: timeOf(since), until: timeOf(until), flow: flow && nameOf(flow) };
  const given = Object.entries(fields).filter(([, value]) => (value ?? '') !== '');
  const query = new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)]));
  for (const label of Object.entries(labels)) query.append('label', label.join('='));
  return query;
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
    const { id: chosen, labels: given, signal } = options ?? {};
    const labels = given && Object.fromEntries(Object.entries(given).map(([name, value]) => [name, String(value)]));
    const path = `/flows/${encodeURIComponent(nameOf(flow))}/runs`;
    const send = (id: string) =>
      this.#nodes.json<RunInfo>({ method: 'POST', path, body: { id, input, labels }, id, signal });
    // A timed id starts no second run, even if the first was deleted or has expired before the request is repeated.
    const run = await (chosen === undefined ? this.#nodes.ids.use(send, wasNeverRun('runRefuses')) : send(chosen));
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
    const { id: given, ttlMs = 30_000, priority, key, signal } = options;
    const endMs = performance.now() + ttlMs;
    const send = (id: string) =>
      this.#nodes.json<{ result: AsJson<Result> }>({
        method: 'POST',
        path: `/cluster/agents/${encodeURIComponent(agent)}/tasks`,
        body: () => ({ payload, priority, key, ttl_ms: Math.max(1, Math.ceil(endMs - performance.now())) }),
        id,
        withinMs: ttlMs,
        signal,
      });
    return (await (given === undefined ? this.#nodes.ids.use(send, wasNeverRun('idExpired')) : send(given))).result;
  }

  /** One page of the rows in an agent's store. */
  async rows(agent: string, { prefix, start, end, signal, ...more }: RowFilter = {}): Promise<RowList> {
    const [prefixText, startText, endText] = [prefix, start, end].map((key) =>
      key === undefined ? key : keyText(key),
    );
    return this.#rows(agent, { prefix: prefixText, start: startText, end: endText, ...more }, signal);
  }

  /** The value of one row in an agent's store: JSON or a `Uint8Array`; undefined if there is no such row. */
  async row<Value = unknown>(agent: string, key: RowKey, { signal }: CallOptions = {}): Promise<Value | undefined> {
    const [row] = (await this.#rows(agent, { key: keyText(key) }, signal)).rows;
    return (row?.encoding === 'base64' ? Uint8Array.fromBase64(String(row.value)) : row?.value) as Value | undefined;
  }

  #rows(agent: string, fields: object, signal: AbortSignal | undefined): Promise<RowList> {
    const path = `/cluster/agents/${encodeURIComponent(agent)}/rows?${queryOf(fields)}`;
    return this.#nodes.json({ method: 'GET', path, signal });
  }

  #answer(approval: string, approved: boolean, { comment, signal }: AnswerOptions): Promise<RunInfo> {
    const path = `/approvals/${encodeURIComponent(approval)}`;
    return this.#nodes.json({ method: 'POST', path, body: { approved, comment }, id: newId(), signal });
  }
}
