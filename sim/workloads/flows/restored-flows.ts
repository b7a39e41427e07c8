import type { Run } from '../../../node/features/flows/journal/run.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import { journalOf } from '../../world/oracle/written.ts';
import type { World } from '../../world/world.ts';
import { backupOf } from '../backup/backup-operator.ts';
import type { Paused } from '../backup/checkers.ts';
import { type Backup, type Taken, takeBackup } from '../backup/restorer.ts';
import { BlobRealm } from './blobs/blob-realm.ts';
import { BlobPrograms } from './blobs/programs.ts';
import { PaidOnce } from './checkers/model-calls.ts';
import { ExplainedEnds, RestoredRuns, type RightResult } from './checkers/results.ts';
import { BegunOnce, OneAnswer, StepOnce } from './checkers/steps.ts';
import { ExecutorRealm, type SimExecutor } from './executor.ts';
import { type Fact, type FlowChecker, tellAll } from './facts.ts';
import { flowProgram } from './program.ts';
import { Approvers, FlowRequests, RunUser, type UserParts } from './run-user.ts';
import type { Scripts } from './scripts.ts';
import type { Services } from './services.ts';
import type { FlowSettings } from './settings.ts';

const pauseMsMax = 2_000;

/** A backup with the runs in its journals. */
export interface FlowBackup {
  backup: Backup;
  runs: Run[];
}

const unfinishedIn = (runs: readonly Run[] = []): number => runs.filter(({ end }) => end === undefined).length;

function runsOf(agent: string, { checkpoints }: Backup): Run[] {
  const { rows } = checkpoints.get(agent) ?? {};
  const runs = rows === undefined ? [] : [...journalOf(agent, rows).runs.values()];
  return runs.filter(({ isDiscarded }) => !isDiscarded);
}

/** An operator who takes backups of a cluster with flows. */
export class FlowBackups {
  /** The backup with the most unfinished runs; undefined while none has any. */
  busiest: FlowBackup | undefined;
  readonly #world: World;
  readonly #random: Random;
  readonly #agents: readonly string[];
  #isStopped = false;

  constructor(world: World, random: Random, agents: readonly string[]) {
    this.#world = world;
    this.#random = random;
    this.#agents = agents;
  }

  /** Goes on after `untilMs` until a backup has unfinished runs, since the faults may let none succeed. */
  takeUntil(untilMs: number): void {
    const world = this.#world;
    world.timeline.after(this.#random.between(0, pauseMsMax), () => {
      if (this.#isStopped || (world.nowMs >= untilMs && this.busiest !== undefined)) return;
      if (world.running.length === 0) return this.takeUntil(untilMs);
      takeBackup(world, this.#random.pick(world.running), (taken) => {
        this.#keep(taken);
        this.takeUntil(untilMs);
      });
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #keep(taken: Taken): void {
    if (!taken.ok) return;
    const backup = backupOf(taken.backup);
    const runs = this.#agents.flatMap((agent) => runsOf(agent, backup));
    if (unfinishedIn(runs) >= Math.max(1, unfinishedIn(this.busiest?.runs))) this.busiest = { backup, runs };
  }
}

const lookEveryMs = 500;

/** What the flows of a new cluster take over from the cluster of the backup. */
export interface Inheritance extends FlowBackup {
  type: string;
  agents: readonly string[];
  settings: FlowSettings;
  /** The bundle of `code.ts`. */
  code: string;
  scripts: Scripts;
  services: Services;
  results: RightResult;
  ends: ExplainedEnds;
}

/** The flows of a backup in a new cluster. Create them before the restore begins. */
export class RestoredFlows {
  readonly #old: Inheritance;
  readonly #parts: UserParts;
  readonly #results: RightResult;
  readonly #restored: RestoredRuns;
  readonly #checkers: readonly FlowChecker[];
  readonly #paused: Paused;

  constructor(world: World, old: Inheritance, paused: Paused) {
    this.#paused = paused;
    const { settings } = old;
    const random = world.random.fork('flows');
    let count = 0;
    // The checkpoints remember the results of the old cluster's tasks by their ids.
    const unique = (): string => `restored${++count}`;
    const note = (fact: Fact): void => this.#note(fact);
    const services = old.services.continued(random.fork('services'), note);
    const client = new RetryingClient({ world, random, askedAgain: retried, entryNodes: () => undefined });
    this.#old = old;
    this.#parts = { world, settings, random, requests: new FlowRequests(client, unique), services, note };
    this.#results = old.results.continued();
    this.#restored = new RestoredRuns(old.runs);
    this.#checkers = [
      this.#restored,
      new StepOnce(),
      new PaidOnce(),
      new BegunOnce(),
      new OneAnswer(),
      new ExplainedEnds(old.ends),
      this.#results,
    ];
    const executors = new Map<SimExecutor, string>();
    const program = flowProgram({
      ...this.#parts,
      settings: { ...settings, keepMs: flowLimits.keepMsDefault },
      random: random.fork('executors'),
      realm: new ExecutorRealm(old.code),
      unique,
      onExecutor: (executor, { node }) => void executors.set(executor, node),
    });
    world.install(old.type, program);
    // The backup has shards and referrers too, which only have to start.
    if (settings.blobs) new BlobPrograms(world, new BlobRealm(world, old.code), settings.blobs).areSweepsOver = true;
    world.watch({ ended: (ended) => executors.forEach((node, executor) => node === ended && executor.close()) });
    // The time of every world begins at the same date, and a restore comes after its backup.
    for (const { clock } of world.nodes.map((node) => world.host(node)))
      clock.step(old.results.latestMs - clock.wallMs(world.nowMs));
  }

  #note(fact: Fact): void {
    // A paused agent may be moved.
    const isWork = fact.type !== 'switched' || fact.openCalls > 0;
    if (isWork && this.#paused.isClusterPaused)
      throw new Violation(this.#paused.name, `a flow is at work in the paused cluster: ${fact.type}`);
    if ('at' in fact) this.#results.latestMs = Math.max(this.#results.latestMs, fact.at.wallMs);
    tellAll(this.#checkers, fact);
  }

  /** Reads each unfinished run of the backup while the cluster is paused. */
  read(withinMs: number): void {
    const { world, requests } = this.#parts;
    const unread = new Set(this.#restored.unfinished);
    for (const run of unread)
      requests.query(run.agent, { kind: 'run', run: run.id }, (detail) => {
        if (detail === null || detail.endedMs !== undefined)
          throw new Violation(this.#paused.name, `the paused ${run.agent} does not show ${run.id} as unfinished`);
        unread.delete(run);
      });
    world.runUntil(() => unread.size === 0, withinMs, 'the runs of the paused cluster', this.#paused.name);
  }

  /** After the restore, users come back to their runs. Waits until the unfinished runs have ended, and returns their number. */
  judge(withinMs: number): number {
    const { world } = this.#parts;
    const users = this.#resumeUsers();
    for (const agent of this.#old.agents) new Approvers(this.#parts, agent).look();
    const { unfinished, name } = this.#restored;
    const count = unfinished.size;
    for (const run of unfinished) this.#awaitEnd(run);
    const missing = (): string | undefined => {
      const [[user], [run]] = [users, unfinished];
      if (user !== undefined) return `${user.script.id} has not succeeded; its last error: ${user.lastError}`;
      return run && `${run.id} of ${run.agent} has not ended`;
    };
    const endMs = world.nowMs + withinMs;
    while (missing() !== undefined && world.nowMs < endMs) world.runFor(100);
    const what = missing();
    if (what !== undefined) throw world.failure(what, new Violation(name, `in the new cluster, ${what}`));
    return count;
  }

  /** The users of the runs that have not succeeded. Each leaves the set when it is done. */
  #resumeUsers(): Set<RunUser> {
    const users = new Set<RunUser>();
    for (const { id, agent, end, retries } of this.#old.runs) {
      // Only a run that a user started has the id of its script.
      const script = this.#old.scripts.scripts.get(id);
      if (script === undefined || end?.status === 'succeeded') continue;
      const user: RunUser = new RunUser(this.#parts, agent, script, () => void users.delete(user));
      users.add(user);
      user.resume(retries > 0);
    }
    return users;
  }

  #awaitEnd(run: Run): void {
    const { world, requests } = this.#parts;
    requests.query(run.agent, { kind: 'run', run: run.id }, (detail) => {
      this.#restored.found(run, detail);
      if (this.#restored.unfinished.has(run)) world.timeline.after(lookEveryMs, () => this.#awaitEnd(run));
    });
  }
}
