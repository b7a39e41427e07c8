import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { EngineApi, type EngineApiInit, EngineError, unlessStatus } from '../../../docker/engine-api.ts';
import { Backoff } from '../../lib/backoff.ts';
import { type Fields, isObject } from '../../lib/json.ts';

/** Whether the engine itself is the cause of an error, and not what it was asked for. */
export const isEngineFault = (error: unknown): boolean => error instanceof EngineError && (error.status ?? 500) >= 500;

/** The state of a container, reduced to the fields that are used here. */
export interface ContainerEnd {
  running: boolean;
  exitCode: number;
  outOfMemory: boolean;
  /** Why the engine could not start it; empty otherwise. */
  problem: string;
}

/** Fields of the response to `/info`. They are false if the engine does not enforce such a limit. */
const limitFields = { MemoryLimit: 'memory', PidsLimit: 'processes', CpuCfsQuota: 'processor time' };
const timeoutMsDefault = 10_000;
const answerBytesMaxDefault = 1024 * 1024;
/** The list includes the full command of each container, which may have 64 KiB. */
const listBytesMax = 64 * 1024 * 1024;

const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : {});

/**
 * The calls of the Engine API that agents and discovery need. Every request has a time limit, and every response has a size
 * limit and is checked. All methods throw `EngineError`.
 */
export class DockerEngine {
  readonly #api: EngineApi;

  constructor(init: EngineApiInit) {
    this.#api = new EngineApi({ timeoutMs: timeoutMsDefault, answerBytesMax: answerBytesMaxDefault, ...init });
  }

  /** Checks that the engine serves requests. */
  async ping(): Promise<void> {
    try {
      await this.#api.ping();
    } catch (error) {
      // A proxy in front of the engine may refuse this path alone.
      if (isEngineFault(error)) throw error;
    }
  }

  /** Returns the kinds of limits that the engine ignores, mostly without a warning when it creates a container. */
  async droppedLimits(): Promise<string[]> {
    const info = fieldsOf(await this.read('/info'));
    return Object.entries(limitFields).flatMap(([field, what]) => (info[field] === false ? [what] : []));
  }

  /** Returns the volumes that an image declares. */
  async volumesOf(image: string): Promise<string[]> {
    const { Config: config } = fieldsOf(await this.read(`/images/${image}/json`));
    return Object.keys(fieldsOf(fieldsOf(config)['Volumes']));
  }

  /** Creates a container without starting it. The warnings say which options the engine ignores, such as a limit. */
  async create(options: object): Promise<{ id: string; warnings: string[] }> {
    const { Id: id, Warnings: warnings } = fieldsOf(await this.#api.json('POST /containers/create', { json: options }));
    if (typeof id !== 'string' || !/^[0-9a-f]{12,64}$/.test(id)) throw new EngineError('it answered with no container');
    return { id, warnings: Array.isArray(warnings) ? warnings.map(String) : [] };
  }

  async start(id: string): Promise<void> {
    await this.#api.send(`POST /containers/${id}/start`);
  }

  /** Kills and removes a container with its volumes. Succeeds as well if it is already gone or being removed. */
  async remove(id: string): Promise<void> {
    await unlessStatus(this.#api.send(`DELETE /containers/${id}`, { query: { force: true, v: true } }), 404, 409);
  }

  /** Lists the containers that have all of these labels, running or not. */
  async list(labels: readonly string[]): Promise<{ id: string; labels: Record<string, unknown> }[]> {
    const listed = await this.#list({ all: true, filters: { label: labels } });
    return listed.map(({ Id: id, Labels: found }) => ({ id: String(id), labels: fieldsOf(found) }));
  }

  /** Lists the containers that run, or are paused, on any of these networks, as the engine describes them. */
  running(networks: readonly string[]): Promise<Fields[]> {
    return this.#list({ filters: { network: networks } });
  }

  async #list(query: object): Promise<Fields[]> {
    const listed = await this.#api.json('GET /containers/json', { query, answerBytesMax: listBytesMax });
    if (!Array.isArray(listed)) throw new EngineError('it answered with no list of containers');
    return listed.map(fieldsOf);
  }

  /** Returns the engine's answer to a GET request, unchecked. */
  read(path: `/${string}`): Promise<unknown> {
    return this.#api.json(`GET ${path}`);
  }

  /** Opens the stream of the engine's events. The time limit applies only until it is open. */
  events(filters: Readonly<Record<string, string[]>>, signal: AbortSignal): Promise<IncomingMessage> {
    return this.#api.stream('GET /events', { query: { filters }, signal });
  }

  /** Reads the state of a container. */
  async look(id: string): Promise<ContainerEnd> {
    const { State: state } = fieldsOf(await this.read(`/containers/${id}/json`));
    const { Running: running, ExitCode: exitCode, OOMKilled: outOfMemory, Error: problem } = fieldsOf(state);
    if (typeof running !== 'boolean' || typeof exitCode !== 'number') {
      throw new EngineError('it answered with no state of the container');
    }
    return { running, exitCode, outOfMemory: outOfMemory === true, problem: String(problem ?? '') };
  }

  /**
   * Connects to a container: writes go to its input, and its output arrives in frames (`OutputFrames`). The time limit
   * applies only until the connection is established.
   */
  attach(id: string): Promise<Duplex> {
    return this.#api.upgrade(`POST /containers/${id}/attach`, { stream: 1, stdin: 1, stdout: 1, stderr: 1 });
  }
}

export interface EngineWatchInit {
  /** Rejects if the engine does not answer. */
  ping(): Promise<void>;
  /** How long the engine has to be down before that is reported, ms. A restart of the engine takes less. */
  downAfterMs: number;
  /** Receives the reason when the engine is down, and undefined when it answers again. */
  changed(reason: string | undefined): void;
}

const calmMs = 60_000;
/** Pauses between pings. They keep growing while failures are less than `calmMs` apart. */
const pauses = { msMin: 250, msMax: 5_000, calmMs };
/**
 * Failures of one agent's container, less than `calmMs` apart, of which the engine is the cause. Further ones count as
 * the agent's: an engine that answers pings may fail over this agent's image alone.
 */
const excusedMax = 5;

/** EngineWatch holds back new containers while the container engine is down, and pings it until it answers. */
export class EngineWatch {
  readonly #init: EngineWatchInit;
  readonly #pauses = new Backoff(pauses);
  readonly #failures = new Backoff({ freeMax: excusedMax, msMin: calmMs, msMax: calmMs, calmMs });
  /** Resolves when the engine answers; undefined while no error says that it is down. */
  #outage: Promise<void> | undefined;
  #isStopped = false;

  constructor(init: EngineWatchInit) {
    this.#init = init;
  }

  /** Resolves when a container can be created, as far as is known. Never rejects. */
  async ready(): Promise<void> {
    while (this.#outage !== undefined) await this.#outage;
  }

  /** Records that the engine failed an agent's container. Returns whether the agent is not to blame. */
  failed(agent: string): boolean {
    const nowMs = performance.now();
    this.#failures.fail(agent, nowMs);
    const isExcused = this.#failures.isOver(agent, nowMs);
    if (isExcused) this.suspect();
    return isExcused;
  }

  /** Holds back new containers until the engine has answered a ping. */
  suspect(): void {
    if (this.#isStopped) return;
    this.#outage ??= this.#untilItAnswers().finally(() => {
      this.#outage = undefined;
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #untilItAnswers(): Promise<void> {
    const sinceMs = performance.now();
    let isReported = false;
    while (!this.#isStopped) {
      this.#pauses.fail('', performance.now());
      await delay(this.#pauses.leftMs('', performance.now()), undefined, { ref: false });
      try {
        await this.#init.ping();
        if (isReported) this.#init.changed(undefined);
        return;
      } catch (error) {
        if (isReported || this.#isStopped || performance.now() - sinceMs < this.#init.downAfterMs) continue;
        isReported = true;
        this.#init.changed((error as Error).message);
      }
    }
  }
}
