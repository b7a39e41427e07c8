import { Agent, type IncomingMessage } from 'node:http';
import { connect, isIP, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import type Docker from 'dockerode';
import { type Endpoint, EndpointError, type EndpointTls, findEndpoint } from './endpoint.ts';
import { EngineApi, type EngineApiInit, EngineError } from './engine-api.ts';
import { FleetError } from './fleet.ts';
import { SshAgent } from './ssh-connection.ts';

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

export type Container = ReturnType<Engine['getContainer']>;
export type Network = ReturnType<Engine['getNetwork']>;
type Archive = NodeJS.ReadableStream;
interface ListOptions {
  all?: boolean;
  filters?: Record<string, string[]> | string;
}

/** The calls of the Engine API that the command line needs. Their options and answers have the names of that API. */
export class Engine {
  readonly endpoint: Endpoint;
  readonly spoken: EngineVersion;
  readonly api: EngineApi;

  constructor(endpoint: Endpoint, api: EngineApi, spoken: EngineVersion) {
    this.endpoint = endpoint;
    this.api = api;
    this.spoken = spoken;
  }

  readonly info = (): Promise<unknown> => this.api.json('GET /info');
  readonly listContainers = (query?: ListOptions) =>
    this.api.json<Docker.ContainerInfo[]>('GET /containers/json', { query });
  readonly listImages = (query?: ListOptions) => this.api.json<Docker.ImageInfo[]>('GET /images/json', { query });
  readonly listNetworks = (query?: ListOptions) =>
    this.api.json<Docker.NetworkInspectInfo[]>('GET /networks', { query });
  readonly listVolumes = (query?: ListOptions) =>
    this.api.json<{ Volumes: Docker.VolumeInspectInfo[] }>('GET /volumes', { query });

  /** Creates a container without starting it. The engine's warnings say what it will not do, such as enforce a limit. */
  async makeContainer({ name, ...json }: Docker.ContainerCreateOptions) {
    type Made = { Id: string; Warnings?: string[] | null };
    const { Id, Warnings } = await this.api.json<Made>('POST /containers/create', { query: { name }, json });
    return { container: this.getContainer(Id), warnings: Warnings ?? [] };
  }

  async createContainer(options: Docker.ContainerCreateOptions): Promise<Container> {
    return (await this.makeContainer(options)).container;
  }

  getContainer(id: string) {
    const { api } = this;
    const at = `/containers/${id}` as const;
    const action = (name: string) => (query?: object) => api.send(`POST ${at}/${name}`, { query });
    return {
      id,
      start: action('start'),
      stop: action('stop'),
      kill: action('kill'),
      pause: action('pause'),
      unpause: action('unpause'),
      wait: action('wait'),
      inspect: () => api.json<Docker.ContainerInspectInfo>(`GET ${at}/json`),
      remove: (query?: { force?: boolean; v?: boolean }) => api.send(`DELETE ${at}`, { query }),
      logs: async (query: Docker.ContainerLogsOptions) => buffer(await api.stream(`GET ${at}/logs`, { query })),
      getArchive: (query: { path: string }) => api.stream(`GET ${at}/archive`, { query }),
      putArchive: (archive: Archive | Buffer, query: { path: string }) =>
        api.send(`PUT ${at}/archive`, { query, archive }),
      async exec(json: Docker.ExecCreateOptions) {
        const { Id } = await api.json<{ Id: string }>(`POST ${at}/exec`, { json });
        return {
          start: (options: Docker.ExecStartOptions) => api.stream(`POST /exec/${Id}/start`, { json: options }),
          inspect: () => api.json<Docker.ExecInspectInfo>(`GET /exec/${Id}/json`),
        };
      },
    };
  }

  async createNetwork(json: Docker.NetworkCreateOptions): Promise<Network> {
    return this.getNetwork((await this.api.json<{ Id: string }>('POST /networks/create', { json })).Id);
  }

  getNetwork(id: string) {
    return {
      id,
      inspect: () => this.api.json<Docker.NetworkInspectInfo>(`GET /networks/${id}`),
      remove: () => this.api.send(`DELETE /networks/${id}`),
      connect: (json: Docker.NetworkConnectOptions) => this.api.send(`POST /networks/${id}/connect`, { json }),
      disconnect: (json: { Container: string; Force?: boolean }) =>
        this.api.send(`POST /networks/${id}/disconnect`, { json }),
    };
  }

  getVolume(name: string) {
    return { remove: () => this.api.send(`DELETE /volumes/${name}`) };
  }

  getImage(name: string) {
    return {
      inspect: () => this.api.json<Docker.ImageInspectInfo>(`GET /images/${name}/json`),
      history: () => this.api.json(`GET /images/${name}/history`),
      remove: (query?: { force: boolean }) => this.api.send(`DELETE /images/${name}`, { query }),
      tag: (query: { repo: string; tag?: string }) => this.api.send(`POST /images/${name}/tag`, { query }),
    };
  }

  /** Returns the progress for `readProgress`, as `importImage` and `pull` do. */
  buildImage(archive: Archive, { abortSignal: signal, ...query }: Docker.ImageBuildOptions): Promise<IncomingMessage> {
    return this.api.stream('POST /build', { query, archive, signal });
  }

  importImage(archive: Archive, options: object): Promise<IncomingMessage> {
    return this.api.stream('POST /images/create', { query: { fromSrc: '-', ...options }, archive });
  }

  pull(image: string, { abortSignal, authconfig }: { abortSignal: AbortSignal; authconfig?: object }) {
    // Without a tag or a digest, the engine would pull every tag.
    const [, fromImage = image, tag = 'latest'] = /^(.+)@(.+)$/.exec(image) ?? /^(.+):([^/]+)$/.exec(image) ?? [];
    // The engine wants base64url with padding, which Buffer leaves out.
    const login =
      authconfig && new TextEncoder().encode(JSON.stringify(authconfig)).toBase64({ alphabet: 'base64url' });
    const headers = login === undefined ? {} : { 'x-registry-auth': login };
    return this.api.stream('POST /images/create', { query: { fromImage, tag }, headers, signal: abortSignal });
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
    const api = new EngineApi(connectionTo(endpoint));
    const scheme = endpoint.host.slice(0, endpoint.host.indexOf(':')) as keyof typeof answerWithinMs;
    return new Engine(endpoint, api, await negotiate(api, withinMs ?? answerWithinMs[scheme]));
  } catch (error) {
    if (endpoint === undefined && !(error instanceof EndpointError)) throw error;
    throw new EngineUnreachable(whyUnreachable(error, endpoint), { cause: error });
  }
}

function connectionTo({ host, tls }: Endpoint): EngineApiInit {
  const scheme = host.slice(0, host.indexOf(':'));
  if (scheme === 'unix' || scheme === 'npipe') return { socketPath: host.slice(scheme.length + 3) };
  return { socketPath: host, agent: scheme === 'ssh' ? new SshAgent(host) : new TcpAgent(host, tls) };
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
async function negotiate(api: EngineApi, withinMs: number): Promise<EngineVersion> {
  const signal = AbortSignal.timeout(withinMs);
  try {
    await api.version(signal);
    const { Arch: arch } = JSON.parse(String(await buffer(await api.stream('GET /version', { signal }))));
    return { api: await api.version(), arch: typeof arch === 'string' ? arch : '' };
  } catch (error) {
    if (signal.aborted) throw new Error(`it does not answer within ${withinMs / 1_000} s`, { cause: error });
    if (!(error instanceof SyntaxError)) throw error;
    throw new Error('no Docker engine answers there, but another HTTP server', { cause: error });
  }
}

function whyUnreachable(error: unknown, endpoint: Endpoint | undefined): string {
  const message = engineMessage(error).slice(0, reasonLengthMax);
  if (endpoint === undefined) return message;
  const { host, source } = endpoint;
  const at = source === 'default' ? host : `${host} (${source})`;
  const { code, rawPacket } = ((error as Error).cause ?? {}) as { code?: string; rawPacket?: Buffer };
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
 * Whether another HTTP server answered. Every engine has the path that is requested first, and its errors are a
 * sentence, not a page or JSON of another form.
 */
function isOtherServer(status: number | undefined, message: string): boolean {
  return status === 404 || (status !== undefined && /^[<{[]/.test(message));
}

/** Returns the HTTP status of the engine's answer; undefined when the error is not an answer. */
export const engineStatus = (error: unknown): number | undefined =>
  error instanceof EngineError ? error.status : undefined;

/** Returns the engine's own message, or that of any other error. */
export const engineMessage = (error: unknown): string =>
  String(error instanceof EngineError ? error.reason : ((error as Error).message ?? error)).trim();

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
