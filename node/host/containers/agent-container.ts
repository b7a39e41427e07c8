import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { EngineError, OutputFrames } from '../../../docker/engine-api.ts';
import type { ContainerSpec } from '../../agents/model/agent-type.ts';
import type { LineChannel } from '../json-rpc/line-channel.ts';
import { AgentOutput, type AgentOutputInit, ReadingRate } from '../runner/agent-output.ts';
import type { Semaphore } from '../runner/semaphore.ts';
import { type DockerEngine, isEngineFault } from './docker-engine.ts';

export interface AgentContainerInit extends AgentOutputInit {
  engine: DockerEngine;
  spec: ContainerSpec;
  /** Options for the engine's `create` call, made from the spec. */
  options: object;
  /** Limits how many containers are created at a time. */
  starts: Semaphore;
  /** Resolves when the engine answers. */
  ready(): Promise<void>;
  removeTriesMax: number;
  removePauseMs: number;
  /** Called for each warning of the engine that it ignores an option. */
  onWarning(warning: string): void;
  /** Called in place of `onBroken` if the cause is not the agent, but the engine or whoever stopped the container. */
  onStopped(reason: string): void;
  /** Called when the container is removed, or when its removal was given up. */
  onEnded(): void;
}

/**
 * The engine may report the end of a container a little later than its output ends, so its state is read up to this
 * many times.
 */
const lookTriesMax = 40;
const lookPauseMs = 50;
/** Exit code after SIGTERM, which the engine sends to all containers when it is stopped itself. */
const exitCodeStopped = 143;

/**
 * The channel to an agent in a container. It attaches before the container starts, and removes the container at the
 * end.
 */
export class AgentContainer implements LineChannel {
  readonly #init: AgentContainerInit;
  readonly #output: AgentOutput;
  readonly turn: Promise<void>;
  /** Resolves with the container's id as soon as the container exists, or with undefined if none is created. */
  readonly #createdId: Promise<string | undefined>;
  #onCreated: (id: string | undefined) => void = () => {};
  #early = '';
  #socket: Duplex | undefined;
  #id: string | undefined;
  #isTurn = false;
  #onTurn: () => void = () => {};
  #hasStarted = false;
  /** Settles when the engine has started the container or has refused to. */
  #startRequest: Promise<void> | undefined;

  constructor(init: AgentContainerInit) {
    this.#init = init;
    this.#output = new AgentOutput(init);
    this.#createdId = new Promise((resolve) => {
      this.#onCreated = resolve;
    });
    this.turn = new Promise((resolve) => {
      this.#onTurn = resolve;
    });
    void this.#open();
  }

  get unreadBytes(): number {
    return this.#socket?.writableLength ?? 0;
  }

  send(line: string): void {
    if (this.#output.over) return;
    if (!this.#hasStarted) this.#early += `${line}\n`;
    else if (this.#socket?.writable) this.#socket.write(`${line}\n`);
  }

  async end(): Promise<void> {
    this.#output.close();
    this.#socket?.destroy();
    await this.#remove();
    this.#init.onEnded();
  }

  async #remove(): Promise<void> {
    // While it waits for its turn there is no container, and none will be created.
    if (!this.#isTurn) return;
    // A container that is still starting is removed at once, because the node may be about to exit.
    const id = await this.#createdId;
    if (id === undefined) return;
    const { engine, removeTriesMax, removePauseMs } = this.#init;
    for (let tries = 1; tries <= removeTriesMax; tries++) {
      try {
        return await engine.remove(id);
      } catch {
        // A container that remains is found by its labels later.
        if (tries < removeTriesMax) await delay(removePauseMs * tries, undefined, { ref: false });
      }
    }
  }

  /** Creates and starts the container when it is its turn. Never rejects. */
  async #open(): Promise<void> {
    const { starts, ready } = this.#init;
    await starts.acquire();
    await ready();
    this.#isTurn = true;
    this.#onTurn();
    try {
      if (!this.#output.over) await this.#start();
    } catch (error) {
      const reason = `its container cannot be started: ${(error as Error).message}`;
      if (isEngineFault(error)) this.#stopped(reason);
      else this.#output.break(reason);
    } finally {
      this.#onCreated(undefined);
      starts.release();
    }
  }

  async #start(): Promise<void> {
    const { engine, spec, options } = this.#init;
    const volumes = await engine.volumesOf(spec.image).catch((error: unknown) => {
      throw error instanceof EngineError && error.status === 404
        ? new Error(
            `the image ${spec.image} is not on this machine: bring it there with "docker pull" or "docker load"`,
          )
        : error;
    });
    if (volumes.length > 0)
      throw new Error(`its image wants to keep files (${volumes.join(', ')}), which no agent may`);
    const { id, warnings } = await engine.create(options);
    this.#id = id;
    this.#onCreated(id);
    for (const warning of warnings) this.#init.onWarning(warning);
    if (this.#output.over) return;
    const socket = await engine.attach(this.#id);
    this.#socket = socket;
    this.#listen(socket);
    if (this.#output.over) {
      socket.destroy();
      return;
    }
    this.#startRequest = engine.start(this.#id);
    await this.#startRequest;
    this.#hasStarted = true;
    socket.write(this.#early);
    this.#early = '';
  }

  #listen(socket: Duplex): void {
    const rate = new ReadingRate(socket);
    const frames = new OutputFrames({
      output: (chunk) => this.#output.take(chunk),
      errors: (chunk) => {
        this.#output.takeErrors(chunk);
        rate.count(chunk.byteLength);
      },
    });
    // The container may end during a write. Its end is reported by `close`.
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      try {
        frames.push(chunk);
      } catch (error) {
        this.#output.break(`the container engine sent an invalid answer: ${(error as Error).message}`);
        socket.destroy();
      }
    });
    socket.once('close', () => void this.#onClosed());
    // The stream ends with the container, so there is nothing left to write to.
    socket.once('end', () => socket.destroy());
  }

  async #onClosed(): Promise<void> {
    this.#output.endErrors();
    try {
      await this.#startRequest;
    } catch {
      // If the engine cannot start a container, it may end the stream before it reports why. `#open` reports the
      // reason.
      return;
    }
    if (!this.#output.over) await this.#reportEnd();
  }

  /** Reports an end of which the agent is not the cause. */
  #stopped(reason: string): void {
    if (this.#output.over) return;
    this.#output.close();
    this.#init.onStopped(reason);
  }

  /** Finds out why the container ended, and reports it. */
  async #reportEnd(): Promise<void> {
    const { engine, spec } = this.#init;
    try {
      for (let tries = 1; tries <= lookTriesMax; tries++) {
        const { running, exitCode, outOfMemory } = await engine.look(this.#id ?? '');
        if (outOfMemory)
          return this.#output.break(`it needs more than the ${spec.memoryMb} MB of memory that its container has`);
        if (exitCode === exitCodeStopped && !running) return this.#stopped('its container was stopped');
        if (!running) return this.#output.break(`its container ended with code ${exitCode}`);
        await delay(lookPauseMs, undefined, { ref: false });
      }
      this.#output.break('the connection to its container was closed');
    } catch (error) {
      const isRemoved = error instanceof EngineError && error.status === 404;
      this.#stopped(isRemoved ? 'its container was removed' : `its container is lost: ${(error as Error).message}`);
    }
  }
}
