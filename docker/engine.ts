import { Agent, type IncomingMessage } from 'node:http';
import { connect, isIP, type Socket } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import Docker, { type Container, type ContainerCreateOptions, type DockerOptions } from 'dockerode';
import { type Endpoint, EndpointError, type EndpointTls, findEndpoint } from './endpoint.ts';
import { FleetError } from './fleet.ts';
import { SshAgent } from './ssh-connection.ts';

/** The newest version of the Engine API that this program was written for. */
const apiVersionMax = '1.52';
/**
 * Time limits for the first answer. An engine of this machine answers at once; `ssh` may have to ask the user for a
 * passphrase.
 */
const answerWithinMs = { unix: 2_000, npipe: 2_000, tcp: 5_000, ssh: 60_000 };
const reasonLengthMax = 500;

/** API version and architecture of an engine. */
export interface EngineVersion {
  /** Version of the Engine API that is used, such as `1.44`. */
  api: string;
  /** Architecture of the engine's containers, as Go names it: `amd64`, `arm64`. */
  arch: string;
}

/** A connection to a Docker engine. */
export class Engine extends Docker {
  readonly endpoint: Endpoint;
  readonly spoken: EngineVersion;

  constructor(endpoint: Endpoint, connection: DockerOptions, spoken: EngineVersion) {
    super({ ...connection, version: `v${spoken.api}` });
    this.endpoint = endpoint;
    this.spoken = spoken;
  }

  /**
   * Creates a container without starting it. The engine's warnings say what it will not do, such as enforce a limit.
   */
  async makeContainer(options: ContainerCreateOptions): Promise<{ container: Container; warnings: string[] }> {
    const { name, ...body } = options;
    const asked = {
      path: '/containers/create?',
      method: 'POST',
      options: { _query: name === undefined ? {} : { name }, _body: body },
      statusCodes: { 201: true },
    };
    const { Id, Warnings } = (await this.#dial(asked)) as { Id: string; Warnings?: string[] | null };
    return { container: this.getContainer(Id), warnings: Warnings ?? [] };
  }

  #dial(asked: Parameters<Docker['modem']['dial']>[0]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.modem.dial(asked, (error, answer) => (error ? reject(error) : resolve(answer)));
    });
  }
}

const startDockerAdvice =
  'Start Docker, point DOCKER_HOST or DOCKER_CONTEXT to an engine, or use "--processes" for local processes instead.';

/** Thrown when no engine can be used; nothing was changed. */
export class EngineUnreachable extends FleetError {
  /** The cause, without the advice that `message` adds. */
  readonly reason: string;

  constructor(reason: string, options: ErrorOptions & { advice?: string } = {}) {
    const { advice = startDockerAdvice, ...others } = options;
    super(`No Docker engine can be reached: ${reason}. Nothing was changed. ${advice}`, 69, others);
    this.name = 'EngineUnreachable';
    this.reason = reason;
  }
}

/**
 * Connects to the engine that the Docker command line would use (`findEndpoint`), with an API version that both
 * support. Throws `EngineUnreachable`, after `withinMs` at the latest. `source`: see `findEndpoint`.
 */
export async function connectEngine(
  env: Readonly<Record<string, string | undefined>> = process.env,
  withinMs?: number,
  source?: string,
): Promise<Engine> {
  let endpoint: Endpoint | undefined;
  try {
    endpoint = await findEndpoint(env, source);
    const connection = connectionTo(endpoint);
    const scheme = endpoint.host.slice(0, endpoint.host.indexOf(':')) as keyof typeof answerWithinMs;
    return new Engine(endpoint, connection, await negotiate(connection, withinMs ?? answerWithinMs[scheme]));
  } catch (error) {
    if (endpoint === undefined && !(error instanceof EndpointError)) throw error;
    throw new EngineUnreachable(whyUnreachable(error, endpoint), { cause: error });
  }
}

/**
 * Returns the options with which dockerode connects to the engine, without an API version. Except for a local socket,
 * an `Agent` makes the connections, because those of dockerode would follow the environment instead of `endpoint`.
 */
function connectionTo({ host, tls }: Endpoint): DockerOptions & { agent?: Agent } {
  const scheme = host.slice(0, host.indexOf(':'));
  const shared = { host: undefined, protocol: 'http' as const };
  if (scheme === 'unix' || scheme === 'npipe') return { ...shared, socketPath: host.slice(scheme.length + 3) };
  return { ...shared, socketPath: host, agent: scheme === 'ssh' ? new SshAgent(host) : new TcpAgent(host, tls) };
}

class TcpAgent extends Agent {
  readonly #address: { host: string; port: number };
  readonly #tls: EndpointTls | undefined;

  constructor(host: string, tls: EndpointTls | undefined) {
    super();
    const { hostname, port } = new URL(host.replace(/^tcp/, 'http'));
    this.#address = { host: hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(port || 80) };
    this.#tls = tls;
  }

  override createConnection(): Socket {
    if (this.#tls === undefined) return connect(this.#address);
    const { ca, cert, key, verify } = this.#tls;
    const { host } = this.#address;
    const name = isIP(host) === 0 ? { servername: host } : {};
    return connectTls({ ...this.#address, ...name, ca, cert, key, rejectUnauthorized: verify });
  }
}

/** Negotiates the API version, and asks for the engine's architecture. */
async function negotiate(connection: DockerOptions, withinMs: number): Promise<EngineVersion> {
  const signal = AbortSignal.timeout(withinMs);
  try {
    const { newest = apiVersionMax } = await get(new Docker(connection), '/_ping', signal);
    const api = isOlder(newest, apiVersionMax) ? newest : apiVersionMax;
    try {
      return await askVersion(connection, api, signal);
    } catch (error) {
      // An engine that no longer supports this version names the oldest one that it supports.
      const oldest = /Minimum supported API version is (\d+\.\d+)/i.exec(engineMessage(error))?.[1];
      if (oldest === undefined) throw error;
      return await askVersion(connection, oldest, signal);
    }
  } catch (error) {
    if (signal.aborted) throw new Error(`it does not answer within ${withinMs / 1_000} s`, { cause: error });
    throw error;
  }
}

async function askVersion(connection: DockerOptions, api: string, signal: AbortSignal): Promise<EngineVersion> {
  const { text } = await get(new Docker({ ...connection, version: `v${api}` }), '/version', signal);
  const { Arch: arch } = parseVersion(text);
  return { api, arch: typeof arch === 'string' ? arch : '' };
}

function parseVersion(text: string): { Arch?: unknown } {
  try {
    return JSON.parse(text) as { Arch?: unknown };
  } catch (error) {
    throw new Error('no Docker engine answers there, but another HTTP server', { cause: error });
  }
}

/**
 * Sends a GET request. Returns the text and the newest API version, which is in a header that dockerode does not
 * expose.
 */
async function get(docker: Docker, path: string, abortSignal: AbortSignal): Promise<{ text: string; newest?: string }> {
  const asked = { path, method: 'GET', isStream: true, abortSignal, statusCodes: { 200: true } };
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    docker.modem.dial(asked, (error, stream) => (error ? reject(error) : resolve(stream as IncomingMessage)));
  });
  const { 'api-version': newest } = answer.headers;
  // The answer has to be read to its end; otherwise its connection cannot be reused.
  return { text: await readText(answer), ...(typeof newest === 'string' && { newest }) };
}

function isOlder(version: string, than: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [majorOther = 0, minorOther = 0] = than.split('.').map(Number);
  return major === majorOther ? minor < minorOther : major < majorOther;
}

function whyUnreachable(error: unknown, endpoint: Endpoint | undefined): string {
  const message = engineMessage(error).slice(0, reasonLengthMax);
  if (endpoint === undefined) return message;
  const { host, source } = endpoint;
  const at = source === 'default' ? host : `${host} (${source})`;
  const { code, rawPacket } = error as NodeJS.ErrnoException & { rawPacket?: Buffer };
  let reason = message;
  if (code === 'EACCES') {
    reason = `this user may not use its socket (${message}); members of the socket's group may, on most systems "docker"`;
  } else if (code === 'ENOENT' || code === 'ECONNREFUSED') reason = `nothing listens there (${message})`;
  else if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') reason = `its name is not known (${message})`;
  else if (rawPacket !== undefined) {
    const [said = ''] = rawPacket.toString('utf8').trim().split('\n');
    reason = `no Docker engine speaks there, but something that says ${JSON.stringify(said.slice(0, 200))}`;
  } else if (/HTTP request to an HTTPS server/i.test(message)) {
    reason = 'it speaks TLS only: set DOCKER_TLS_VERIFY=1, and DOCKER_CERT_PATH to the directory of the certificates';
  } else if (/wrong version number|packet length too long/i.test(message)) {
    reason = 'it does not speak TLS, which DOCKER_TLS_VERIFY or the Docker context asks for';
  } else if (isOtherServer(engineStatus(error), message)) {
    reason = `no Docker engine answers there, but another HTTP server, with status ${engineStatus(error)}`;
  }
  return `${at}: ${reason}`;
}

/**
 * Whether another HTTP server answered. Every engine has the two paths that are requested first, and its errors are a
 * sentence, not a page or JSON of another form.
 */
function isOtherServer(status: number | undefined, message: string): boolean {
  return status === 404 || (status !== undefined && /^(<|\[object )/.test(message));
}

/** Returns the HTTP status of the engine's answer; undefined when the error is not an answer. */
export function engineStatus(error: unknown): number | undefined {
  const { statusCode } = error as { statusCode?: unknown };
  return typeof statusCode === 'number' ? statusCode : undefined;
}

/** Returns the engine's own message, without the prefix of dockerode. */
export function engineMessage(error: unknown): string {
  const { json, message } = error as { json?: { message?: unknown }; message?: unknown };
  return String(json?.message ?? message ?? error)
    .replace(/^\(HTTP code \d+\) .*? - /, '')
    .trim();
}

/**
 * Awaits `work` and ignores errors with these statuses, where nothing was left to do (304 in that state already, 404
 * gone).
 */
export async function unlessStatus(work: Promise<unknown>, ...statuses: number[]): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!statuses.includes(engineStatus(error) ?? 0)) throw error;
  }
}

/** A progress message of the engine while it pulls, builds or imports an image. */
export interface EngineMessage {
  status?: string;
  /** Id of the layer that the message is about. */
  id?: string;
  /** Bytes, or seconds where `units` is `s`. The total is missing where the engine does not know it. */
  progressDetail?: { current?: number; total?: number; units?: string };
  errorDetail?: { message?: string };
  /** The same as in `errorDetail`, from older engines that lack that field. */
  error?: string;
}

/**
 * Reads the engine's progress messages to the end of the stream. Throws an error that the engine reports in the stream.
 */
export async function readProgress(
  stream: NodeJS.ReadableStream,
  onMessage: (message: EngineMessage) => void = () => {},
): Promise<void> {
  const read = (line: string): void => {
    if (line.trim() === '') return;
    const message = JSON.parse(line) as EngineMessage;
    const failure = message.errorDetail?.message ?? message.error;
    if (failure !== undefined) throw new Error(failure);
    onMessage(message);
  };
  const decoder = new TextDecoder();
  let rest = '';
  for await (const part of stream) {
    const lines = (rest + decoder.decode(Buffer.from(part), { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) read(line);
  }
  read(rest);
}
