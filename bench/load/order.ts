/** Parameters of a load generator. */
export interface LoadOrder {
  system: 'conclave' | 'etcd';
  /** Writes of values, linearizable reads of existing values, or tasks for agents. */
  operation: 'write' | 'read' | 'task';
  /** Ids of the agents that receive tasks. They are spread over the clients. */
  agents?: string[];
  /** Addresses of the nodes. The clients are spread over them. */
  urls: string[];
  token: string;
  clients: number;
  /** Size of each value. */
  valueBytes: number;
  warmUpMs: number;
  measureMs: number;
  /** If set, a client ends as soon as this many of its requests have succeeded. */
  requests?: number;
}

/** Result of a load generator. */
export interface LoadResult {
  /** Number of successful operations during the measurement. */
  operations: number;
  failures: number;
  seconds: number;
  p50Ms: number;
  p99Ms: number;
}

/** Number of keys that each client writes or reads in turn. */
const keysPerClient = 16;

/**
 * The keys or agents that a client uses in turn. Keys belong to one client; agents are shared if there are fewer of
 * them than clients.
 */
export function targetsOf({ operation, agents = [], clients }: LoadOrder, client: number): string[] {
  if (operation !== 'task') return Array.from({ length: keysPerClient }, (_, n) => `bench/${client}-${n}`);
  const own = agents.filter((_, index) => index % clients === client);
  return own.length > 0 ? own : agents.slice(client % agents.length, (client % agents.length) + 1);
}

const taskTtlMs = 10_000;

type Asked = Pick<LoadOrder, 'system' | 'operation' | 'token' | 'valueBytes'>;

/** The complete HTTP request for one key or agent. */
export function requestFor({ system, operation, token, valueBytes }: Asked, key: string): Buffer {
  if (operation === 'task') return taskFor(key, token);
  const value = Buffer.alloc(valueBytes, key);
  if (system === 'conclave') {
    const method = operation === 'write' ? 'PUT' : 'GET';
    const query = operation === 'write' ? '' : '?consistency=linearizable';
    const body = operation === 'write' ? value : Buffer.alloc(0);
    return withHead(`${method} /api/v1/kv/${key}${query}`, [`Authorization: Bearer ${token}`], body);
  }
  const encoded = Buffer.from(key).toString('base64');
  const pair = operation === 'write' ? { key: encoded, value: value.toString('base64') } : { key: encoded };
  const path = operation === 'write' ? '/v3/kv/put' : '/v3/kv/range';
  return withHead(`POST ${path}`, ['Content-Type: application/json'], Buffer.from(JSON.stringify(pair)));
}

/** A task request without an id: the node creates a new one each time, so that no task counts as a repetition. */
function taskFor(agent: string, token: string): Buffer {
  const body = Buffer.from(JSON.stringify({ payload: { symbol: 'MSFT', price: 39.81 }, ttl_ms: taskTtlMs }));
  const headers = [`Authorization: Bearer ${token}`, 'Content-Type: application/json'];
  return withHead(`POST /api/v1/cluster/agents/${agent}/tasks`, headers, body);
}

function withHead(line: string, headers: readonly string[], body: Buffer): Buffer {
  const lengths = body.byteLength > 0 ? [`Content-Length: ${body.byteLength}`] : [];
  const head = [`${line} HTTP/1.1`, 'Host: localhost', ...headers, ...lengths, '', ''].join('\r\n');
  return Buffer.concat([Buffer.from(head), body]);
}
