import { type IncomingMessage, request } from 'node:http';
import type { Duplex } from 'node:stream';
import { type Fields, isObject } from '../../core/primitives/plain-json.ts';

/** The engine refused a request, gave an unexpected response or could not be reached. */
export class EngineError extends Error {
  /** HTTP status of the response; undefined if there was none. */
  readonly status: number | undefined;

  constructor(message: string, status?: number) {
    super(message);
    this.name = 'EngineError';
    this.status = status;
  }
}

/** Whether the engine itself is the cause of an error, and not what it was asked for. */
export const isEngineFault = (error: unknown): boolean => error instanceof EngineError && (error.status ?? 500) >= 500;

export interface DockerEngineInit {
  /** Absolute path of the engine's socket. */
  socketPath: string;
  /** Time limit for a request with its response. */
  timeoutMs?: number;
  answerBytesMax?: number;
}

interface Answer {
  text: string;
  /** The newest version of the API that the engine supports. */
  newest: string | undefined;
}

interface Question {
  method: 'GET' | 'POST' | 'DELETE';
  /** Path and query, without the version. */
  path: string;
  body?: unknown;
  answerBytesMax?: number;
}

/** The state of a container, reduced to the fields that are used here. */
export interface ContainerEnd {
  running: boolean;
  exitCode: number;
  outOfMemory: boolean;
  /** Why the engine could not start it; empty otherwise. */
  problem: string;
}

/** The newest version of the Engine API that this program was written for. */
const versionMax = '1.52';
/** Fields of the response to `/info`. They are false if the engine does not enforce such a limit. */
const limitFields = { MemoryLimit: 'memory', PidsLimit: 'processes', CpuCfsQuota: 'processor time' };
const messageLengthMax = 500;
const timeoutMsDefault = 10_000;
const answerBytesMaxDefault = 1024 * 1024;
/** The list includes the full command of each container, which may have 64 KiB. */
const listBytesMax = 64 * 1024 * 1024;

const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : {});

/**
 * A client for the part of the Docker Engine API that agents and discovery need, over the engine's socket. Every request has a time
 * limit, and every response a size limit. All methods throw `EngineError`.
 */
export class DockerEngine {
  readonly #init: Required<DockerEngineInit>;
  /** The version of the API that the engine and this program both support; undefined until it is negotiated. */
  #version: Promise<string> | undefined;

  constructor(init: DockerEngineInit) {
    this.#init = { timeoutMs: timeoutMsDefault, answerBytesMax: answerBytesMaxDefault, ...init };
  }

  /** Checks that the engine serves requests. */
  async ping(): Promise<void> {
    try {
      await this.#send({ method: 'GET', path: '/_ping' });
    } catch (error) {
      // A proxy in front of the engine may refuse this path alone.
      if (isEngineFault(error)) throw error;
    }
  }

  /** Returns the kinds of limits that the engine ignores, mostly without a warning when it creates a container. */
  async droppedLimits(): Promise<string[]> {
    const info = fieldsOf(await this.#ask({ method: 'GET', path: '/info' }));
    return Object.entries(limitFields).flatMap(([field, what]) => (info[field] === false ? [what] : []));
  }

  /** Returns the volumes that an image declares. */
  async volumesOf(image: string): Promise<string[]> {
    const { Config: config } = fieldsOf(await this.#ask({ method: 'GET', path: `/images/${image}/json` }));
    return Object.keys(fieldsOf(fieldsOf(config)['Volumes']));
  }

  /** Creates a container without starting it. The warnings say which options the engine ignores, such as a limit. */
  async create(options: object): Promise<{ id: string; warnings: string[] }> {
    const made = fieldsOf(await this.#ask({ method: 'POST', path: '/containers/create', body: options }));
    const { Id: id, Warnings: warnings } = made;
    if (typeof id !== 'string' || !/^[0-9a-f]{12,64}$/.test(id)) throw new EngineError('it answered with no container');
    return { id, warnings: Array.isArray(warnings) ? warnings.map(String) : [] };
  }

  async start(id: string): Promise<void> {
    await this.#ask({ method: 'POST', path: `/containers/${id}/start` });
  }

  /** Kills and removes a container with its volumes. Succeeds as well if it is already gone or being removed. */
  async remove(id: string): Promise<void> {
    try {
      await this.#ask({ method: 'DELETE', path: `/containers/${id}?force=true&v=true` });
    } catch (error) {
      if (!(error instanceof EngineError) || (error.status !== 404 && error.status !== 409)) throw error;
    }
  }

  /** Lists the containers that have all of these labels, running or not. */
  async list(labels: readonly string[]): Promise<{ id: string; labels: Record<string, unknown> }[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: labels }));
    const listed = await this.#list(`/containers/json?all=true&filters=${filters}`);
    return listed.map(({ Id: id, Labels: found }) => ({ id: String(id), labels: fieldsOf(found) }));
  }

  /** Lists the containers that run, or are paused, on any of these networks, as the engine describes them. */
  async running(networks: readonly string[]): Promise<Fields[]> {
    const path = `/containers/json?filters=${encodeURIComponent(JSON.stringify({ network: networks }))}`;
    return this.#list(path);
  }

  async #list(path: string): Promise<Fields[]> {
    const listed = await this.#ask({ method: 'GET', path, answerBytesMax: listBytesMax });
    if (!Array.isArray(listed)) throw new EngineError('it answered with no list of containers');
    return listed.map(fieldsOf);
  }

  /** Returns the engine's answer to a GET request, unchecked. */
  read(path: string): Promise<unknown> {
    return this.#ask({ method: 'GET', path });
  }

  /** Opens the stream of the engine's events. The time limit applies only until it is open. */
  events(filters: Readonly<Record<string, string[]>>, signal: AbortSignal): Promise<IncomingMessage> {
    const query = `filters=${encodeURIComponent(JSON.stringify(filters))}`;
    return this.#inVersion((version) => this.#open(`/v${version}/events?${query}`, signal));
  }

  #open(path: string, signal: AbortSignal): Promise<IncomingMessage> {
    const { socketPath, timeoutMs, answerBytesMax } = this.#init;
    return new Promise((resolve, reject) => {
      const outgoing = request({ socketPath, path, agent: false, headers: { host: 'docker' }, signal });
      const timer = setTimeout(() => outgoing.destroy(this.#silent()), timeoutMs);
      const fail = (error: Error): void => {
        clearTimeout(timer);
        reject(this.#why(error));
      };
      outgoing.on('error', fail);
      outgoing.once('response', (answer) => {
        const { statusCode: status = 0 } = answer;
        if (status !== 200)
          return void this.#read(answer, answerBytesMax).then((text) => fail(refusal(status, text)), fail);
        clearTimeout(timer);
        resolve(answer);
      });
      outgoing.end();
    });
  }

  /** Reads the state of a container. */
  async look(id: string): Promise<ContainerEnd> {
    const { State: state } = fieldsOf(await this.#ask({ method: 'GET', path: `/containers/${id}/json` }));
    const { Running: running, ExitCode: exitCode, OOMKilled: outOfMemory, Error: problem } = fieldsOf(state);
    if (typeof running !== 'boolean' || typeof exitCode !== 'number') {
      throw new EngineError('it answered with no state of the container');
    }
    return { running, exitCode, outOfMemory: outOfMemory === true, problem: String(problem ?? '') };
  }

  /**
   * Connects to a container: writes go to its input, and its output arrives in frames (`AttachFrames`). The time limit
   * applies only until the connection is established.
   */
  attach(id: string): Promise<Duplex> {
    return this.#inVersion((version) => this.#attach(`/v${version}/containers/${id}/attach`));
  }

  #attach(path: string): Promise<Duplex> {
    const { socketPath, timeoutMs } = this.#init;
    return new Promise((resolve, reject) => {
      const outgoing = request({
        socketPath,
        path: `${path}?stream=1&stdin=1&stdout=1&stderr=1`,
        method: 'POST',
        agent: false,
        headers: { host: 'docker', connection: 'Upgrade', upgrade: 'tcp', 'content-length': 0 },
      });
      const timer = setTimeout(() => outgoing.destroy(this.#silent()), timeoutMs);
      const fail = (error: Error): void => {
        clearTimeout(timer);
        reject(this.#why(error));
      };
      outgoing.on('error', fail);
      outgoing.once('upgrade', (_answer, socket, head) => {
        clearTimeout(timer);
        if (head.byteLength > 0) socket.unshift(head);
        resolve(socket);
      });
      outgoing.once('response', (answer) => {
        this.#read(answer, this.#init.answerBytesMax).then((text) => fail(refusal(answer.statusCode ?? 0, text)), fail);
      });
      outgoing.end();
    });
  }

  /** Sends a request and parses the JSON response. Returns undefined if the response has no body. */
  async #ask(question: Question): Promise<unknown> {
    const { text } = await this.#inVersion((version) =>
      this.#send({ ...question, path: `/v${version}${question.path}` }),
    );
    if (text.trim() === '') return undefined;
    try {
      return JSON.parse(text) as unknown;
    } catch (error) {
      throw this.#why(error as Error);
    }
  }

  /**
   * Sends a request in a version that the engine supports. Another engine may listen on the socket by now: if it
   * refuses the version, the request is repeated once with the version that the refusal names.
   */
  async #inVersion<T>(ask: (version: string) => Promise<T>): Promise<T> {
    this.#version ??= this.#negotiate();
    const version = this.#version;
    try {
      return await ask(await version);
    } catch (error) {
      const spoken = /client version \S+ is too (?:old|new)\D*(\d+\.\d+)/i.exec((error as Error).message)?.[1];
      // After a failed connection another engine may listen there, so the version is negotiated again.
      if ((error as EngineError).status === undefined && this.#version === version) this.#version = undefined;
      if (spoken === undefined) throw error;
      this.#version = Promise.resolve(spoken);
      return ask(spoken);
    }
  }

  /** Asks for the engine's newest version, with the only path that works without one. */
  async #negotiate(): Promise<string> {
    try {
      const { newest = versionMax } = await this.#send({ method: 'GET', path: '/_ping' });
      return isOlder(newest, versionMax) ? newest : versionMax;
    } catch (error) {
      // A proxy in front of the engine may refuse this path.
      if ((error as EngineError).status === undefined) throw error;
      return versionMax;
    }
  }

  #send({ method, path, body, answerBytesMax = this.#init.answerBytesMax }: Question): Promise<Answer> {
    const { socketPath, timeoutMs } = this.#init;
    const text = body === undefined ? undefined : Buffer.from(JSON.stringify(body));
    return new Promise((resolve, reject) => {
      const headers = { host: 'docker', 'content-type': 'application/json', 'content-length': text?.byteLength ?? 0 };
      const outgoing = request({ socketPath, path, method, agent: false, headers });
      const timer = setTimeout(() => outgoing.destroy(this.#silent()), timeoutMs);
      const fail = (error: Error): void => {
        clearTimeout(timer);
        outgoing.destroy();
        reject(this.#why(error));
      };
      // The listener stays, because an error after the response must not crash the process.
      outgoing.on('error', fail);
      outgoing.once('response', (answer) => {
        const { statusCode: status = 0, headers: found } = answer;
        const take = (body: string): void => {
          clearTimeout(timer);
          const newest = found['api-version'];
          if (status < 200 || status > 299) reject(refusal(status, body));
          else resolve({ text: body, newest: typeof newest === 'string' ? newest : undefined });
        };
        this.#read(answer, answerBytesMax).then(take).catch(fail);
      });
      outgoing.end(text);
    });
  }

  #read(answer: IncomingMessage, answerBytesMax: number): Promise<string> {
    return new Promise((resolve, reject) => {
      const parts: Buffer[] = [];
      let bytes = 0;
      answer.on('data', (part: Buffer) => {
        bytes += part.byteLength;
        parts.push(part);
        if (bytes > answerBytesMax) {
          answer.destroy(new EngineError(`it answers with more than ${answerBytesMax} bytes`));
        }
      });
      answer.once('end', () => resolve(Buffer.concat(parts).toString('utf8')));
      answer.once('error', reject);
    });
  }

  #silent(): EngineError {
    return new EngineError(`the container engine does not answer within ${this.#init.timeoutMs} ms`);
  }

  #why(error: Error): EngineError {
    if (error instanceof EngineError) return error;
    const { code, message } = error as NodeJS.ErrnoException;
    const { socketPath } = this.#init;
    if (code === 'ENOENT' || code === 'ECONNREFUSED') {
      return new EngineError(`the container engine is gone: nothing listens at ${socketPath}`);
    }
    if (code === 'EACCES') return new EngineError(`this user may not use the container engine at ${socketPath}`);
    if (code === 'ECONNRESET' || code === 'EPIPE') return new EngineError('the container engine ended the connection');
    return new EngineError(`the container engine sent an invalid answer: ${message.slice(0, messageLengthMax)}`);
  }
}

/** Whether one version of the API, such as `1.44`, is older than another. */
function isOlder(version: string, other: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [majorOther = 0, minorOther = 0] = other.split('.').map(Number);
  return major === majorOther ? minor < minorOther : major < majorOther;
}

function refusal(status: number, body: string): EngineError {
  let message: unknown;
  try {
    ({ message } = fieldsOf(JSON.parse(body)));
  } catch {
    // The response is not JSON, so the error quotes it as it is.
  }
  const text = typeof message === 'string' ? message : body;
  return new EngineError(`the container engine refuses (${status}): ${text.trim().slice(0, messageLengthMax)}`, status);
}
