// Runs each `container` agent in a container of its own. The container is removed when its agent ends or moves, and at
// the node's next start if the node was killed. Rootless Docker applies limits only with cgroup v2 and systemd.
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { limits } from '../../kernel/model/settings.ts';
import type { LineChannelEvents } from '../json-rpc/line-channel.ts';
import { LineRunner } from '../json-rpc/line-runner.ts';
import { directoryId } from '../runner/directory-id.ts';
import { defaultLineLimits, type LineLimits } from '../runner/line-limits.ts';
import type { OnReport, Runner, StartedInstance } from '../runner/ports.ts';
import { Semaphore } from '../runner/semaphore.ts';
import { AgentContainer } from './agent-container.ts';
import { containerOptions, labels, ownerLabel } from './container-options.ts';
import { DockerEngine, EngineWatch } from './docker-engine.ts';

const namesMax = 16;
const namePattern = /^[A-Za-z0-9._-]{1,128}$/;
/** A line with the id of the directory that the file was written in. A file may lack it. */
const directoryPattern = /^directory (.+)$/m;

/**
 * Stores the current and earlier ids of the node, under which it may have created containers. A node whose store was
 * damaged rejoins under a new id and has to remove what it left under the old one. In a copy of the directory the
 * earlier ids do not count: the node that they belong to may run.
 */
export class EarlierIds {
  readonly #directory: string;
  readonly #own: string;
  #earlier: string[];

  /** Adds the node's current id. Throws the file system's errors. */
  constructor(directory: string, own: string) {
    this.#directory = directory;
    this.#own = own;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    this.#earlier = this.#read()
      .filter((name) => name !== own)
      .slice(0, namesMax);
    this.#write();
  }

  /** All ids, the current one first. */
  get all(): readonly string[] {
    return [this.#own, ...this.#earlier];
  }

  /** Removes the earlier ids, once nothing is left under them. Throws the file system's errors. */
  forgetEarlier(): void {
    if (this.#earlier.length === 0) return;
    this.#earlier = [];
    this.#write();
  }

  /** Reads the ids and skips invalid lines. What was left under a damaged id has to be removed by hand. */
  #read(): string[] {
    try {
      const text = readFileSync(this.#file, 'utf8');
      const own = directoryId(this.#directory);
      const [, written = own] = directoryPattern.exec(text) ?? [];
      return written === own ? text.split('\n').filter((name) => namePattern.test(name)) : [];
    } catch {
      return [];
    }
  }

  get #file(): string {
    return join(this.#directory, 'nodes');
  }

  #write(): void {
    const lines = [...this.all, `directory ${directoryId(this.#directory)}`];
    writeFileSync(`${this.#file}.new`, `${lines.join('\n')}\n`, { mode: 0o600 });
    renameSync(`${this.#file}.new`, this.#file);
  }
}

export interface ContainerLimits extends LineLimits {
  /** The most containers that are created at a time. */
  startsMax: number;
  /** Time limit for each request to the engine. */
  engineTimeoutMs: number;
  /** How long the engine has to be down before that is reported. */
  engineDownAfterMs: number;
  /** The most attempts to remove an ended container, and by how much the pause between them grows each time. */
  removeTriesMax: number;
  removePauseMs: number;
  /** Interval of the search for leftover containers. */
  tidyIntervalMs: number;
}

export const defaultContainerLimits: ContainerLimits = {
  ...defaultLineLimits,
  // Creating a container takes half a second, and many agents may start at once.
  startTimeoutMs: limits.containerStartMsMax,
  startsMax: 4,
  engineTimeoutMs: 10_000,
  engineDownAfterMs: 10_000,
  removeTriesMax: 5,
  removePauseMs: 200,
  tidyIntervalMs: 30_000,
};

export interface ContainerRunnerInit {
  /** A directory of the node alone. It stores the ids under which the node created containers. */
  directory: string;
  /**
   * Id of this node. Containers that have it as a label, but are unknown to this process, were left by an earlier one.
   */
  node: string;
  /** Path of the container engine's socket. */
  socketPath: string;
  /**
   * A name that stays the same when the node's id changes and is unique on that engine. Containers labelled with it
   * belong to this node as well.
   */
  owner?: string | undefined;
  /**
   * Resolves when the cluster has admitted this start of the node; default: at once. Only then are leftovers removed:
   * before, this may be a copy of a running node, whose containers have the same labels.
   */
  admitted?: Promise<void>;
  /** References of the images that the node's operator allows. All others are refused. */
  images: readonly string[];
  onReport: OnReport;
  limits?: Partial<ContainerLimits>;
  /** Receives what agents print on their error stream, line by line. */
  log?: (agent: string, line: string) => void;
  /** Receives the reason why leftover containers cannot be removed: once, until removal works again. */
  trouble?: (reason: string) => void;
  /** Receives the reason when the engine is down for long, and undefined when it answers again. */
  engineChanged?: (reason: string | undefined) => void;
  /** Receives warnings of the engine, such as limits that it does not enforce: each once. */
  warned?: (warning: string) => void;
}

/** The most different warnings that are reported. */
const warningsMax = 100;

/**
 * Creates the runner of `container` agents and removes containers that an earlier process of this node left. Throws the
 * file system's error if the directory cannot be created.
 */
export function createContainerRunner(init: ContainerRunnerInit): Runner {
  const limits = { ...defaultContainerLimits, ...init.limits };
  const containers = new Containers(init, limits);
  return new LineRunner({
    limits,
    onReport: init.onReport,
    offersParts: true,
    open: (order, events) => containers.open(order, events),
    close: () => containers.close(),
  });
}

/**
 * Runs each agent in a container of its own, which has no access to the host beyond its share of memory and processors.
 */
class Containers {
  readonly #init: ContainerRunnerInit;
  readonly #limits: ContainerLimits;
  readonly #engine: DockerEngine;
  readonly #watch: EngineWatch;
  readonly #starts: Semaphore;
  readonly #names: EarlierIds;
  /**
   * Ids of instances, as in the label of their containers, until the container is removed or its removal is given up.
   */
  readonly #knownInstances = new Set<string>();
  readonly #warnings = new Set<string>();
  #isLimitsChecked = false;
  #isAdmitted = false;
  readonly #tidyTimer: NodeJS.Timeout;
  #cleanup: Promise<void> | undefined;
  #trouble = '';

  constructor(init: ContainerRunnerInit, limits: ContainerLimits) {
    this.#init = init;
    this.#limits = limits;
    this.#engine = new DockerEngine({ socketPath: init.socketPath, timeoutMs: limits.engineTimeoutMs });
    this.#watch = new EngineWatch({
      ping: () => this.#engine.ping(),
      downAfterMs: limits.engineDownAfterMs,
      changed: (reason) => init.engineChanged?.(reason),
    });
    this.#starts = new Semaphore(limits.startsMax);
    this.#names = new EarlierIds(init.directory, init.node);
    this.#tidyTimer = setInterval(() => this.#tidy(), limits.tidyIntervalMs).unref();
    void Promise.resolve(init.admitted).then(() => {
      this.#isAdmitted = true;
      this.#tidy();
    });
  }

  /** Creates the container of an agent. Throws if this node does not allow it. */
  open({ agent, epoch, container }: StartedInstance, { line, broken }: LineChannelEvents): AgentContainer {
    const { node, images, log, owner } = this.#init;
    if (container === undefined) throw new Error('it has no container');
    if (!images.includes(container.image)) throw new Error(`this node does not run the image ${container.image}`);
    void this.#checkLimits();
    const instance = randomUUID();
    const { lineBytesMax, lineLengthMax, linesPerSMax, removeTriesMax, removePauseMs } = this.#limits;
    this.#knownInstances.add(instance);
    const opened = new AgentContainer({
      engine: this.#engine,
      spec: container,
      options: containerOptions(container, { agent, epoch: String(epoch), node, instance }, owner),
      starts: this.#starts,
      ready: () => this.#watch.ready(),
      lineBytesMax,
      removeTriesMax,
      removePauseMs,
      printed: { lineLengthMax, linesPerSMax, write: (text) => log?.(agent, text) },
      onLine: line,
      onBroken: broken,
      onStopped: (reason) => broken(reason, this.#watch.failed(agent)),
      onWarning: (warning) => this.#warn(warning),
      onEnded: () => this.#knownInstances.delete(instance),
    });
    return opened;
  }

  /** Checks once, for the first container, which limits the engine does not enforce. Never rejects. */
  async #checkLimits(): Promise<void> {
    if (this.#isLimitsChecked) return;
    this.#isLimitsChecked = true;
    try {
      const dropped = await this.#engine.droppedLimits();
      if (dropped.length > 0) this.#warn(`it does not enforce the limits of ${dropped.join(', ')}`);
    } catch {
      // If the engine does not answer, creating the container reports that. The check is repeated for the next one.
      this.#isLimitsChecked = false;
    }
  }

  #warn(warning: string): void {
    if (this.#warnings.has(warning) || this.#warnings.size >= warningsMax) return;
    this.#warnings.add(warning);
    this.#init.warned?.(warning);
  }

  async close(): Promise<void> {
    clearInterval(this.#tidyTimer);
    this.#watch.stop();
    await this.#cleanup;
  }

  #tidy(): void {
    if (!this.#isAdmitted) return;
    this.#cleanup ??= this.#removeUnknown()
      .then(
        () => this.#report(''),
        (error: unknown) => this.#onCleanupFailed(error as Error),
      )
      .finally(() => {
        this.#cleanup = undefined;
      });
  }

  /** Removes all leftover containers that it can. Throws the first error of those that remain. */
  async #removeUnknown(): Promise<void> {
    const { owner } = this.#init;
    const marks = this.#names.all.map((node) => `${labels.node}=${node}`);
    if (owner !== undefined) marks.push(`${ownerLabel}=${owner}`);
    const errors: unknown[] = [];
    for (const mark of marks) {
      const found = await this.#engine.list([labels.agent, mark]);
      for (const { id, labels: marks } of found) {
        if (this.#knownInstances.has(String(marks[labels.instance]))) continue;
        await this.#engine.remove(id).catch((error: unknown) => errors.push(error));
      }
    }
    if (errors.length > 0) throw errors[0];
    this.#names.forgetEarlier();
  }

  /** If the engine is down as a whole, that is reported in place of the containers that it could not remove. */
  async #onCleanupFailed({ message }: Error): Promise<void> {
    try {
      await this.#engine.ping();
      this.#report(message);
    } catch {
      this.#watch.suspect();
    }
  }

  #report(trouble: string): void {
    if (trouble !== '' && this.#trouble === '') this.#init.trouble?.(trouble);
    this.#trouble = trouble;
  }
}
