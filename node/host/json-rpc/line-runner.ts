// Drives agents that speak JSON-RPC 2.0, one message per line, in a process, a container or a registrant.
import { progressBytesMax, progressPerSMax } from '../../agents/hosting/agent-code.ts';
import { StoreLink, StoreSession, startTask } from '../../agents/hosting/store-session.ts';
import { isRollback, noWayBack, type Versions } from '../../agents/model/rollout.ts';
import type { StateUpdate } from '../../agents/model/state-change.ts';
import { unkept } from '../../agents/model/state-change.ts';
import { parseExactly } from '../../lib/json.ts';
import { reasonBytes } from '../../lib/text.ts';
import { RateLimit } from '../runner/agent-output.ts';
import type { LineLimits } from '../runner/line-limits.ts';
import type { OnReport, Order, OrderOf, Runner, StartedInstance } from '../runner/ports.ts';
import { newInstance, type RunnerInstance, RunnerInstances } from '../runner/runner-instances.ts';
import type { LineChannel, LineChannelEvents } from './line-channel.ts';
import { LineState } from './line-state.ts';
import { LineStore } from './line-store.ts';
import {
  type Answer,
  cancelLine,
  changeLine,
  type Description,
  describeLine,
  handleLine,
  initLine,
  mergeLine,
  type Part,
  type Progress,
  partLine,
  pingLine,
  readDescription,
  readMessage,
  readOutputs,
  restoreLine,
  type StoreRequest,
} from './process-protocol.ts';

type Asked = 'describe' | 'start' | 'describeNewer' | 'giveBack' | 'handle' | 'goBack' | 'ping';

export interface LineInstance<C extends LineChannel> extends RunnerInstance {
  readonly agentType: string;
  readonly channel: C | undefined;
  readonly state: Pick<LineState, 'hasParts'>;
}

interface Instance<C extends LineChannel> extends LineInstance<C> {
  channel: C | undefined;
  /** The agent's code can merge branches. */
  merges: boolean;
  /** The agent's code adopts the epoch that comes with each task, so it survives a change of epoch. */
  epochs: boolean;
  /** The agent's code has announced that it calls the store. */
  hasStore: boolean;
  readonly link: StoreLink;
  /** The store of the running task or of the start, from its first use on. */
  store: LineStore | undefined;
  /** The context that the agent's code gets. */
  identity: { agent: string; epoch: number; config?: unknown };
  /** Versions of the code, if another one wrote the state at the start; undefined once the agent has started. */
  change: Versions | undefined;
  /** Prefix for the reason of a failed start. */
  prefix: string;
  readonly state: LineState;
  /** The core keeps the state with which the instance starts: it is the first one, or that of another version. */
  readonly startsAnew: boolean;
  /** Id of the last request, and its kind while there is no response. */
  asked: number;
  pending: Asked | undefined;
  /** The order to start the older version, once the newer one has converted the state back. */
  order: StartedInstance | undefined;
  /** Why the running task failed, while the state before it is being restored. */
  refusal: string;
  /** The running task was asked to stop because it exceeded its time. */
  isLate: boolean;
  restMs: number;
  progressRate: RateLimit;
  floodRate: RateLimit;
}

export interface LineRunnerInit<C extends LineChannel> {
  limits: LineLimits;
  onReport: OnReport;
  /** Whether the channel carries large states and results in parts, if the program wants that. */
  offersParts?: boolean;
  /** Starts the process or container of an agent. Throws if that is impossible. */
  open(order: StartedInstance, events: LineChannelEvents): C;
  /** Called periodically, before idle instances are pinged, for checks such as memory use. Never rejects. */
  look?(): Promise<void>;
  /** Called before a task is sent to an instance. */
  begins?(instance: LineInstance<C>): void;
  /** Called when all instances have ended. Never rejects. */
  close?(): Promise<void>;
}

const noState = ({ state }: { state: LineState }): string => `the answer has no state as ${state.form}`;
const takesNoEpoch = 'its epoch has changed, which its program is told only when it starts';
const printedAtStart =
  ' (if the program prints this while it loads, print it to standard error: standard output is only for answers)';
/** A program has to decode its state before it has started. */
const startMsPerMib = 1_000;
const lookIntervalMs = 250;
/** Excess progress values are dropped silently, but an agent that sends more than this is ended. */
export const floodMbPerSMax = 16;
/** Each progress message counts as at least this size, because even a small one takes time to read. */
const floodKbMin = 3;
/** An agent that asks its store for more than it reads is ended. The largest value fits twice, in base64. */
const unreadMbMax = 48;

/**
 * Runs agents that speak JSON-RPC, one message per line. `LineRunnerInit.open` provides the process, the container
 * or the session at a registrant; everything else is the same for all of them.
 */
export class LineRunner<C extends LineChannel> implements Runner {
  readonly #init: LineRunnerInit<C>;
  readonly #instances: RunnerInstances<Instance<C>>;
  readonly #endings = new Set<Promise<void>>();
  #lookTimer: NodeJS.Timeout | undefined;
  #isLooking = false;
  #isStopped = false;

  constructor(init: LineRunnerInit<C>) {
    this.#init = init;
    this.#instances = new RunnerInstances({
      tasksWaitingMax: init.limits.tasksWaitingMax,
      release: (instance, why) => this.#release(instance, why),
      onReport: init.onReport,
    });
  }

  get all(): readonly LineInstance<C>[] {
    return this.#instances.all;
  }

  send(order: Order): void {
    if (this.#isStopped) return;
    switch (order.type) {
      case 'startAgent':
        return this.#start(order);
      case 'runTask': {
        const instance = this.#instances.queue(order);
        return instance && this.#runNext(instance);
      }
      case 'storeAnswer':
        return this.#instances.get(order)?.link.onAnswer(order.answer);
      case 'recallTasks':
        return this.#instances.recall(order);
      case 'cancelTask': {
        const instance = this.#instances.cancel(order);
        return instance && this.#askToGiveUp(instance, order.task);
      }
      case 'renewAgent':
        return this.#renew(order);
      case 'stopAgent':
        return this.#instances.stop(order);
      case 'prepareAgent': {
        // Nothing can be prepared: a process or container gets its agent when it starts.
        const { agent, migration } = order;
        setImmediate(() => this.#init.onReport({ type: 'agentPrepared', agent, migration, reason: '' }));
      }
    }
  }

  #start(order: StartedInstance): void {
    const { agent, agentType, epoch, state, more = [], identity, change } = order;
    const config = order.target?.config;
    this.#instances.stop(order);
    const instance: Instance<C> = {
      ...newInstance(agent, epoch),
      agentType,
      identity: { ...(identity ?? { agent, epoch }), ...(config !== undefined && { config: parseExactly(config) }) },
      state: new LineState(state && [state, ...more], (bytes) =>
        this.#init.onReport({ type: 'stateChunk', agent, epoch: instance.epoch, bytes }),
      ),
      startsAnew: state === undefined || change !== undefined,
      change,
      prefix: '',
      channel: undefined,
      merges: false,
      epochs: false,
      hasStore: false,
      link: new StoreLink((task, call) =>
        this.#init.onReport({ type: 'storeCall', agent, epoch: instance.epoch, task, call }),
      ),
      store: undefined,
      asked: 0,
      pending: undefined,
      order: undefined,
      refusal: '',
      isLate: false,
      restMs: 0,
      progressRate: new RateLimit(progressPerSMax),
      floodRate: new RateLimit(floodMbPerSMax * 1024 * 1024),
    };
    this.#instances.add(instance);
    const newer = state === undefined ? undefined : change?.newer;
    if (newer === undefined && change !== undefined && isRollback(change)) {
      this.#instances.failSoon(instance, `${noWayBack}: version ${change.from} is not kept any more`);
      return;
    }
    if (newer === undefined) this.#open(instance, order, 'describe');
    else {
      instance.order = order;
      this.#open(
        instance,
        { ...order, interpreter: undefined, container: undefined, file: undefined, ...newer },
        'describeNewer',
      );
    }
    this.#lookTimer ??= setInterval(() => void this.#look(), lookIntervalMs).unref();
  }

  #open(instance: Instance<C>, order: StartedInstance, asked: 'describe' | 'describeNewer'): void {
    const { channel: before } = instance;
    instance.channel = undefined;
    if (before !== undefined) this.#end(before, 'asked');
    try {
      const channel: C = this.#init.open(order, {
        line: (line) => instance.channel === channel && this.#onLine(instance, line),
        broken: (reason, innocent = false) => {
          // A failure means that the downgrade is impossible only while the state is converted back or passed to the
          // older program.
          const isFinal = !innocent && (instance.pending === 'giveBack' || instance.pending === 'start');
          const fullReason = (isFinal ? instance.prefix : '') + reason;
          if (instance.channel === channel) this.#instances.fail(instance, fullReason, innocent);
        },
      });
      instance.channel = channel;
    } catch (error) {
      this.#instances.failSoon(instance, `it cannot be started: ${(error as Error).message}`);
      return;
    }
    this.#ask(instance, asked, (id) => describeLine(id, this.#init.offersParts));
    const { channel } = instance;
    if (channel.turn === undefined) this.#expectStart(instance);
    else void channel.turn.then(() => instance.channel === channel && this.#expectStart(instance));
  }

  #expectStart(instance: Instance<C>): void {
    if (!this.#instances.has(instance)) return;
    const moreMs = Math.floor(instance.state.length / (1024 * 1024)) * startMsPerMib;
    this.#instances.expectWithin(instance, this.#init.limits.startTimeoutMs + moreMs, 'it did not start');
  }

  #askToGiveUp(instance: Instance<C>, task: string, why?: string): void {
    if (instance.running === task && instance.pending === 'handle') instance.channel?.send(cancelLine(task, why));
  }

  /** Asks the running task to give up, because it has exceeded a limit. */
  warn(instance: LineInstance<C>, why: string): void {
    const own = instance as Instance<C>;
    own.isLate = true;
    this.#askToGiveUp(own, own.running ?? '', why);
  }

  /** Ends an instance with a reason. Does nothing if it has ended already. */
  fail(instance: LineInstance<C>, reason: string): void {
    this.#instances.fail(instance as Instance<C>, reason);
  }

  #renew(order: OrderOf<'renewAgent'>): void {
    const instance = this.#instances.renew(order);
    if (instance !== undefined) instance.identity = { ...instance.identity, epoch: order.epoch };
    if (instance?.epochs === false) this.#instances.failSoon(instance, takesNoEpoch, true);
  }

  async stopAll(): Promise<void> {
    this.#isStopped = true;
    clearInterval(this.#lookTimer);
    this.#instances.stopAll();
    await Promise.all(this.#endings);
    await this.#init.close?.();
  }

  #ask(instance: Instance<C>, what: Asked, line: (id: number) => string, parts?: Iterator<Uint8Array>): void {
    const text = line(instance.asked + 1);
    instance.asked += 1;
    instance.pending = what;
    instance.state.expectAnswer();
    const { channel } = instance;
    // One part in each turn, so that the node answers others meanwhile.
    const sendNext = (): void => {
      const part = parts?.next().value;
      channel?.send(part === undefined ? text : partLine(part));
      if (part !== undefined) setImmediate(() => this.#instances.has(instance) && sendNext());
    };
    sendNext();
  }

  /** Sends a request that needs the state: in its line, or in parts before it. */
  #askWithState(instance: Instance<C>, what: Asked, line: (id: number, whole: Uint8Array | undefined) => string): void {
    const { whole } = instance.state;
    this.#ask(instance, what, (id) => line(id, whole), whole === undefined ? instance.state.parts() : undefined);
  }

  #runNext(instance: Instance<C>): void {
    const next = instance.pending === undefined ? this.#instances.next(instance) : undefined;
    if (next === undefined) return;
    this.#init.begins?.(instance);
    instance.isLate = false;
    if (next.merges === true && !instance.merges) {
      setImmediate(() => this.#finish(instance, false, reasonBytes('its code has no merge function')));
      return;
    }
    try {
      const { task, payload, merges, trace } = next;
      const { state, identity } = instance;
      this.#ask(instance, 'handle', (id) =>
        merges === true
          ? mergeLine(id, task, identity.epoch, state.form, payload)
          : handleLine(id, task, identity.epoch, payload, trace),
      );
    } catch (error) {
      setImmediate(() =>
        this.#finish(instance, false, reasonBytes(`the task is not JSON: ${(error as Error).message}`)),
      );
      return;
    }
    if (next.isCancelled === true) instance.channel?.send(cancelLine(next.task));
    this.#instances.expectTask(instance, next, this.#init.limits, (why) => this.warn(instance, why));
  }

  /** Handles a line from an agent. The format is checked, because an agent must not crash the node. */
  #onLine(instance: Instance<C>, line: string): void {
    const message = readMessage(line);
    if (message?.kind === 'progress') return this.#onProgress(instance, message, line.length);
    if (message?.kind === 'part') return this.#onPart(instance, message);
    if (message?.kind === 'store') return this.#onStoreRequest(instance, message);
    const { pending } = instance;
    if (message === undefined || pending === undefined || message.id !== instance.asked) {
      const advice = message === undefined && instance.asked === 1 ? printedAtStart : '';
      this.#instances.fail(instance, `it sent an unexpected message: ${line.slice(0, 100)}${advice}`);
      return;
    }
    instance.pending = undefined;
    try {
      const problem = instance.store?.problem;
      if (!message.ok || problem === undefined) this.#answers[pending](instance, message);
      else if (pending !== 'handle') this.#instances.fail(instance, instance.prefix + problem);
      // The program has gone on from a step that is not kept, so the core refuses the task and restarts the program.
      else this.#finish(instance, true, unkept(problem));
    } catch (error) {
      this.#instances.fail(instance, `its answer cannot be stored: ${(error as Error).message}`);
    }
  }

  #onStoreRequest(instance: Instance<C>, request: StoreRequest): void {
    const { pending, hasStore, link, running } = instance;
    const mayWrite = pending === 'handle' || pending === 'giveBack' || (pending === 'start' && instance.startsAnew);
    if (!hasStore) return this.#instances.fail(instance, 'it called the store without "store": true in "describe"');
    if (!mayWrite || request.params['request'] !== instance.asked)
      return this.#instances.fail(instance, 'it called the store outside of handle, init, migrate and rollback');
    instance.store ??= new LineStore(new StoreSession(link, running ?? startTask), (line) => {
      const { channel } = instance;
      if ((channel?.unreadBytes ?? 0) <= unreadMbMax * 1024 * 1024) channel?.send(line);
      else this.#instances.fail(instance, `it left more than ${unreadMbMax} MB of its store's answers unread`);
    });
    instance.store.take(request);
  }

  /** Ends the store of the running task or of the start, and returns the writes that the core lacks. */
  #endStore(instance: Instance<C>): Uint8Array | undefined {
    const rows = instance.store?.end();
    instance.store = undefined;
    return rows;
  }

  #onPart(instance: Instance<C>, part: Part): void {
    const { pending, state } = instance;
    const isAwaited = pending === 'handle' || pending === 'start' || pending === 'giveBack';
    if (isAwaited && state.take(part, pending !== 'giveBack')) return;
    this.#instances.fail(instance, 'it sent a part that is unexpected or too large');
  }

  /**
   * Handles progress of a task. Values that arrive after the task's result, are too large or exceed the rate are
   * dropped without an error.
   */
  #onProgress(instance: Instance<C>, { task, value }: Progress, length: number): void {
    const nowMs = performance.now();
    if (!instance.floodRate.passes(nowMs, Math.max(length, floodKbMin * 1024))) {
      const reason = `it reported more than ${floodMbPerSMax} MB of progress within a second`;
      return this.#instances.fail(instance, `${reason}, counting ${floodKbMin} KB for each time at least`);
    }
    if (value === undefined || value.byteLength > progressBytesMax) return;
    if (instance.running !== task || instance.pending !== 'handle' || !instance.progressRate.passes(nowMs)) return;
    this.#init.onReport({ type: 'taskProgress', agent: instance.agent, epoch: instance.epoch, task, value });
  }

  readonly #answers: { [A in Asked]: (instance: Instance<C>, answer: Answer) => void } = {
    describe: (instance, answer) => {
      const described = this.#described(instance, answer);
      if (described === undefined) return;
      Object.assign(instance, { merges: described.merge, epochs: described.epochs });
      const { change } = instance;
      instance.change = described.migrate ? change : undefined;
      this.#restore(instance, 'start');
    },
    describeNewer: (instance, answer) => {
      const described = this.#described(instance, answer);
      const { state, change, order } = instance;
      if (described === undefined || !state.exists || change === undefined || order === undefined) return;
      instance.change = undefined;
      instance.prefix = `${noWayBack}: `;
      if (!described.rollback && described.migrate) {
        // Without a conversion the older program would accept any state as its own.
        const why = `version ${change.from} changes what is kept, and has no rollback`;
        return this.#instances.fail(instance, instance.prefix + why);
      }
      if (!described.rollback) return this.#open(instance, order, 'describe');
      this.#change(instance, 'giveBack', change);
    },
    giveBack: (instance, answer) => {
      if (!answer.ok || !instance.state.convertedBack(answer) || instance.order === undefined) {
        return this.#instances.fail(instance, instance.prefix + (answer.ok ? noState(instance) : answer.message));
      }
      this.#open(instance, instance.order, 'describe');
    },
    start: (instance, answer) => {
      const { exists } = instance.state;
      const verb = instance.change === undefined ? 'restored' : 'migrated';
      const step = exists ? `${instance.prefix}its state cannot be ${verb}` : 'init failed';
      if (!answer.ok) return this.#instances.fail(instance, `${step}: ${answer.message}`);
      const how = { isRestored: exists && instance.change === undefined, isNews: instance.startsAnew };
      const state = instance.state.started(answer, how);
      if (state === undefined) return this.#instances.fail(instance, `${step}: ${noState(instance)}`);
      clearTimeout(instance.timer);
      instance.change = undefined;
      instance.started = true;
      this.#init.onReport({
        type: 'agentStarted',
        agent: instance.agent,
        epoch: instance.epoch,
        state,
        rows: this.#endStore(instance),
      });
      this.#runNext(instance);
    },
    handle: (instance, answer) => {
      const outcome = answer.ok ? instance.state.ran(answer) : undefined;
      if (outcome !== undefined && 'tooLarge' in outcome) return this.#finish(instance, true, unkept(outcome.tooLarge));
      if (outcome !== undefined && answer.ok) {
        return this.#finish(instance, true, outcome.value, outcome.update, readOutputs(answer.result));
      }
      // The failed task may have changed a part of the state, so the last checkpoint is restored.
      this.#endStore(instance);
      instance.refusal = answer.ok ? noState(instance) : answer.message;
      this.#restore(instance, 'goBack');
    },
    goBack: (instance, answer) => {
      if (answer.ok) {
        instance.state.restoredInParts();
        const late = instance.isLate ? { late: true } : {};
        return this.#finish(instance, false, reasonBytes(instance.refusal, late));
      }
      this.#instances.fail(instance, `the state before a refused task cannot be restored: ${answer.message}`);
    },
    ping: (instance) => {
      clearTimeout(instance.timer);
      this.#runNext(instance);
    },
  };

  #described(instance: Instance<C>, answer: Answer): Description | undefined {
    const described = answer.ok ? readDescription(answer.result) : undefined;
    if (described === undefined) {
      this.#instances.fail(instance, 'its answer to "describe" does not follow the protocol');
    } else {
      instance.hasStore = described.store;
      instance.state.form = described.form;
      instance.state.hasParts = described.parts && this.#init.offersParts === true;
    }
    return described;
  }

  #change(instance: Instance<C>, asked: 'giveBack' | 'start', change: Versions): void {
    const { agentType: type, identity, state } = instance;
    const method = asked === 'giveBack' ? 'rollback' : 'migrate';
    const context = { ...identity, type };
    try {
      this.#askWithState(instance, asked, (id, whole) => changeLine(id, method, context, state.form, whole, change));
    } catch (error) {
      this.#instances.fail(instance, `${instance.prefix}its state cannot be changed: ${(error as Error).message}`);
    }
  }

  #restore(instance: Instance<C>, what: 'start' | 'goBack'): void {
    const { agentType: type, identity, state, change } = instance;
    const context = { ...identity, type };
    if (!state.exists) return this.#ask(instance, what, (id) => initLine(id, context));
    if (what === 'start' && change !== undefined) return this.#change(instance, what, change);
    try {
      this.#askWithState(instance, what, (id, whole) => restoreLine(id, context, state.form, whole));
    } catch (error) {
      this.#instances.fail(instance, `its state cannot be restored: ${(error as Error).message}`);
    }
  }

  #finish(instance: Instance<C>, ok: boolean, value: Uint8Array, state?: StateUpdate, outputs?: Uint8Array): void {
    const { agent, epoch, running } = instance;
    if (!this.#instances.has(instance) || running === undefined) return;
    clearTimeout(instance.timer);
    instance.running = undefined;
    instance.restMs = 0;
    const rows = this.#endStore(instance);
    this.#init.onReport({ type: 'taskRan', agent, epoch, task: running, ok, value, state, outputs, rows });
    this.#runNext(instance);
  }

  #release({ channel }: Instance<C>, why: 'asked' | 'failed'): void {
    if (channel !== undefined) this.#end(channel, why === 'asked' ? 'asked' : 'killed');
  }

  #end(channel: C, how: 'asked' | 'killed'): void {
    const ended = channel.end(how);
    this.#endings.add(ended);
    void ended.then(() => this.#endings.delete(ended));
  }

  async #look(): Promise<void> {
    if (this.#isLooking || this.#instances.all.length === 0) return;
    this.#isLooking = true;
    try {
      await this.#init.look?.();
      for (const instance of this.#instances.all) this.#ping(instance);
    } finally {
      this.#isLooking = false;
    }
  }

  #ping(instance: Instance<C>): void {
    if (!instance.started || instance.running !== undefined || instance.pending !== undefined) return;
    instance.restMs += lookIntervalMs;
    if (instance.restMs < this.#init.limits.pingIntervalMs) return;
    instance.restMs = 0;
    this.#ask(instance, 'ping', pingLine);
    this.#instances.expectWithin(instance, this.#init.limits.pingTimeoutMs, 'between tasks it did not answer');
  }
}
