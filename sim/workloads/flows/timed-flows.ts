import { commandTaskId } from '../../../node/agents/model/task.ts';
import { blobLimits, shardName } from '../../../node/features/blobs/protocol.ts';
import type { ShardClient } from '../../../node/features/blobs/shard-client.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import type { Answers, Command, Query } from '../../../node/features/flows/model/requests.ts';
import type { EndStatus, RunDetail, RunEvent } from '../../../node/features/flows/model/views.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { deploymentOf } from '../../world/clients.ts';
import { type Stopwatch, timerLimitMs, timerMs } from '../latency/workload.ts';
import { BlobRealm } from './blobs/blob-realm.ts';
import { BlobPrograms } from './blobs/programs.ts';
import { ExecutorRealm } from './executor.ts';
import { flowProgram, sourceOfVersion } from './program.ts';
import type { Action, StepAction } from './script.ts';
import { Scripts } from './scripts.ts';
import { Services } from './services.ts';

const type = 'timed-flow';
const agent = `${type}-1`;
const callee = `${type}-2`;
const waitMs = flowLimits.queryWaitMsMax;

/**
 * Times what users do with flows and blobs, for `eventually-immediate`. `code`: the bundle of `code.ts`. Returns the agents
 * that it leaves in the cluster.
 */
export function timeFlows(watch: Stopwatch, code: string, withBlobs: boolean): string[] {
  const runs = new TimedRuns(watch, code);
  const blobs = withBlobs ? new TimedBlobs(watch, code) : undefined;
  watch.onFastHardware(() => {
    runs.timeOperations();
    blobs?.timeOperations();
    // A second crash could take the majority.
    (blobs !== undefined && watch.random.chance(0.3) ? blobs : runs).timeFailover();
  });
  return [agent, callee, ...(withBlobs ? [shardName(0)] : [])];
}

/** Has a type of its own, with the usual limits and with services that neither fail by chance nor are busy. */
class TimedRuns {
  readonly #watch: Stopwatch;
  readonly #scripts = new Scripts();
  readonly #services: Services;

  constructor(watch: Stopwatch, code: string) {
    const { world, random } = watch;
    const note = (): void => {};
    const services = new Services({ random, scripts: this.#scripts, busyChance: 0, flakyChance: 0, note });
    // With the shorter time, a waiting function leaves its executor and is replayed.
    const settings = { lingerMs: random.pick([5, 1_000]) };
    const realm = new ExecutorRealm(code);
    const unique = (): string => watch.newId();
    world.install(type, flowProgram({ world, settings, random, realm, services, unique, note, onExecutor: note }));
    this.#watch = watch;
    this.#services = services;
  }

  timeOperations(): void {
    const watch = this.#watch;
    const run = (...actions: Action[]) => this.#follow(this.#start(...actions))();
    watch.time('a deployment of flows', () => {
      watch.ask({ ...deploymentOf(type, 2, watch.random.pick([1, 2, 3, 3])), source: sourceOfVersion(1) });
      run();
    });
    watch.time('a step and a stream', () => run(this.#step(), { kind: 'stream', id: watch.newId(), pieces: 3 }));
    watch.time('a fan-out', () => run(this.#fanOut()));
    watch.time('a sleep', () => run({ kind: 'sleep', id: watch.newId(), ms: timerMs }), timerLimitMs);
    watch.time('an approval', () => {
      const id = this.#start({ kind: 'approval', id: watch.newId() });
      this.#command({ kind: 'answer', approval: this.#awaitOpened(id).approval ?? '', approved: true, by: 'user' });
      this.#follow(id)();
    });
    watch.time('a retry of a called run', () => {
      const step: Action = { ...this.#step(), fails: 'untilRetry' };
      const id = this.#start(this.#call(step));
      const { endedMs = 0 } = this.#follow(id)('failed');
      this.#services.fixed.add(step.id);
      this.#command({ kind: 'retry', run: id, endedMs });
      this.#follow(id)();
    });
    watch.time('a cancellation', () => {
      const id = this.#start(this.#call({ kind: 'event', id: watch.newId() }));
      this.#awaitOpened(id);
      this.#command({ kind: 'cancel', run: id, by: 'user' });
      this.#follow(id)('cancelled');
    });
    this.#timeEvent('an event', () => {});
    this.#timeEvent('a move of a waiting run', () => watch.ask({ type: 'migrate', agent, target: watch.anyMember() }));
    watch.time('a move of a working run', () => {
      const awaitEnd = this.#follow(this.#start(this.#fanOut(), this.#fanOut()));
      watch.world.runFor(watch.random.between(0, 1));
      watch.ask({ type: 'migrate', agent: watch.random.pick([agent, callee]), target: watch.anyMember() });
      awaitEnd();
    });
    this.#timeEvent('an upgrade', () =>
      watch.ask({ type: 'upgrade', agentType: type, source: sourceOfVersion(2), settleMs: 1 }),
    );
    watch.await(() => watch.timing.ledger.rollouts.size === 0, 'the end of the rollout');
  }

  timeFailover(): void {
    const host = this.#watch.hostToCrash(agent);
    if (host !== undefined) this.#timeEvent('a failover of a run', () => this.#watch.world.crash(host), host);
  }

  /** A run waits for an event, and a reader for the run, when `disturb` is called. The reader avoids the node `doomed`. */
  #timeEvent(what: string, disturb: () => void, doomed?: string): void {
    const watch = this.#watch;
    const name = watch.newId();
    const run = this.#start({ kind: 'event', id: name }, this.#step());
    this.#awaitOpened(run);
    const awaitEnd = this.#follow(run, watch.anyMember(doomed));
    watch.world.runFor(watch.random.between(0, 10));
    const work = (): void => {
      disturb();
      this.#command({ kind: 'signal', run, name, id: name, value: 'null' });
      awaitEnd();
    };
    watch.time(what, work);
  }

  #step(): StepAction {
    return { kind: 'step', id: this.#watch.newId(), requests: ['a'], tokens: 1 };
  }

  /** The called run has a budget, so its model call needs a reservation. */
  #call(action: Action): Action {
    const id = this.#watch.newId();
    return { kind: 'call', id, script: { id: `run-of-${id}`, flow: 'thrifty', actions: [action] } };
  }

  #fanOut(): Action {
    const branches = Array.from({ length: 3 }, () => [this.#call(this.#step())]);
    return { kind: 'all', id: this.#watch.newId(), branches };
  }

  #start(...actions: Action[]): string {
    const script = this.#scripts.add({ id: this.#watch.newId(), flow: 'plain', actions });
    this.#command({ kind: 'start', run: script.id, flow: script.flow, input: JSON.stringify(script), by: 'user' });
    return script.id;
  }

  /** Begins a long poll for the end of the run. The returned function waits for its answer. */
  #follow(run: string, node?: string): (status?: EndStatus) => RunDetail {
    const answer = this.#query({ kind: 'run', run, waitMs }, node);
    return (status = 'succeeded') => {
      const detail = answer();
      return detail?.status === status ? detail : this.#watch.fail(`${run} is ${detail?.status} and not ${status}`);
    };
  }

  /** The first operation of a run is its second event. */
  #awaitOpened(run: string): Extract<RunEvent, { type: 'opened' }> {
    const [event] = this.#query({ kind: 'events', run, after: 1, waitMs })()?.events ?? [];
    return event?.type === 'opened' ? event : this.#watch.fail(`${run} has opened no operation`);
  }

  #query<Q extends Query>(query: Q, node?: string): () => Answers[Q['kind']] {
    const answer = this.#watch.send({ type: 'query', agent, question: JSON.stringify(query), ttlMs: waitMs }, node);
    return () => JSON.parse(fromBytes(answer() as Uint8Array));
  }

  #command(command: Command): void {
    const task = commandTaskId(this.#watch.newId());
    this.#watch.ask({ type: 'task', agent, task, payload: toBytes(JSON.stringify(command)), ttlMs: waitMs });
  }
}

/** Needs a cluster that has no shard yet. */
class TimedBlobs {
  readonly #watch: Stopwatch;
  readonly #realm: BlobRealm;
  #count = 0;

  constructor(watch: Stopwatch, code: string) {
    this.#watch = watch;
    this.#realm = new BlobRealm(watch.world, code);
    new BlobPrograms(watch.world, this.#realm, blobLimits);
  }

  timeOperations(): void {
    const watch = this.#watch;
    watch.time('the first blob', () => this.#writeAndRead());
    watch.time('a blob of several fragments', () => this.#writeAndRead(200_000));
    watch.time('a move of a shard', () => {
      watch.ask({ type: 'migrate', agent: shardName(0), target: watch.anyMember() });
      this.#writeAndRead();
    });
  }

  timeFailover(): void {
    const host = this.#watch.hostToCrash(shardName(0));
    if (host === undefined) return;
    this.#watch.world.crash(host);
    this.#watch.time('a failover of a shard', () => this.#writeAndRead());
  }

  #writeAndRead(size = 100): void {
    const hash = String(++this.#count).padStart(64, 'c');
    this.#call((client) => client.write(hash, new Uint8Array(size)));
    this.#call((client) => client.read({ hash }));
  }

  #call(method: (client: ShardClient) => Promise<unknown>): void {
    const watch = this.#watch;
    let isDone = false;
    this.#realm.call(watch.anyMember(), method, (settled) => {
      isDone = settled.ok && settled.value !== undefined;
      if (!isDone) watch.fail(settled.ok ? 'a blob is missing' : settled.message);
    });
    watch.await(() => isDone, 'the transfer of a blob');
  }
}
