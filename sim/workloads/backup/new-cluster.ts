import { lacksCheckpoint } from '../../../node/features/backup/restore/restore-plan.ts';
import type { Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { FaultKind } from '../../faults/catalog.ts';
import { calmPlan, type Plan } from '../../faults/plan.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { awaitSettled } from '../../invariants/settled.ts';
import type { CounterState, Derived } from '../../world/counter.ts';
import type { World } from '../../world/world.ts';
import { drawLateCommands } from '../operations/late-commands.ts';
import { withoutQuotas } from '../quotas/workload.ts';
import { Load } from '../recovery/load.ts';
import { countsIn, type RestoreLog } from './checkers.ts';
import { type Backup, Restorer } from './restorer.ts';
import { ownStateOf, type SavedAgent } from './saved-agent.ts';

const name = 'eventually-restored';
const withinMs = 120_000;
const faultsMs = 3_000;
const kinds: readonly FaultKind[] = ['crash', 'powerLoss', 'pause', 'partition', 'reset'];

/** Most moments are early, since a restore without faults takes a fraction of a second. */
const drawMoment = (random: Random): number => Math.round(random.between(0, random.pick([100, 500, faultsMs])));

/** The plan of the cluster into which a run's last backup is restored, with faults of its own. */
export function newClusterPlan(old: Plan, nodes: number, { random }: World): Plan {
  // A backup may hold a full key-value space, and no filler deletes its keys here.
  const { seed, settings } = withoutQuotas(old);
  const drawn = random.fork('new cluster');
  const strikes = Array.from({ length: drawn.below(5) }, () => ({
    atMs: drawMoment(drawn),
    kind: drawn.pick(kinds),
    lastsMs: Math.round(drawn.between(100, 3_000)),
    draw: drawn.below(2 ** 31),
  }));
  // Few runs have a new cluster that loses a minority, so the commands are more likely here.
  const late = drawLateCommands(drawn.fork('late commands'), 0.5);
  return calmPlan(`${seed} restored`, { nodes, faultsMs, strikes, ...(settings && { settings }), ...late });
}

/** Runs `body` on an empty cluster of this size that is to get the backup. */
export function inNewCluster(
  cluster: SimCluster,
  { source }: Backup,
  nodes: number,
  body: (fresh: SimCluster) => void,
): void {
  const { world, plan } = cluster;
  world.act('phase', 'world', `the backup of index ${source.index} is restored into a new ${nodes}-node cluster`);
  cluster.withSuccessor(newClusterPlan(plan, nodes, world), body);
}

/** Notes which further tasks each task of a client makes its counter send, by the task's serial. */
export class Consequences implements Observer {
  readonly bySerial = new Map<number, Derived>();
  readonly #agents: readonly string[];

  constructor(agents: readonly string[]) {
    this.#agents = agents;
  }

  asked: NonNullable<Observer['asked']> = (_node, _request, operation) => {
    if (operation.type !== 'task' || !this.#agents.includes(operation.agent) || operation.payload.length === 0) return;
    const { serial, ...derived } = JSON.parse(fromBytes(operation.payload)) as Derived & { serial: number };
    this.bySerial.set(serial, derived);
  };
}

/** What is known of the cluster that the backup is from. */
interface OldCluster {
  backup: Backup;
  counters: readonly string[];
  /** The last log index of that cluster, which went on after the backup, without the skips of its own later restores. */
  index: number;
  /** Undefined if an accepted loss has voided some messages. */
  consequences: Consequences | undefined;
  /** Whether a minority of the new cluster fails during the restore. */
  losesMinority: boolean;
  /** Further demands on the other nodes, while that minority stays broken. */
  inMajority?(majority: readonly NodeId[]): void;
  /** Further demands on the paused cluster, once its faults are over. */
  whilePaused?(): void;
  /** Time after the resumption at which the new cluster takes over its sites or its link to home, if it does, ms. */
  takeOverAfterMs?: number;
  /** Whether a message may count again, because the task that sends it ran again after an accepted loss. */
  mayRepeat(agent: string, serial: number): boolean;
}

/**
 * Restores a backup into a new cluster under faults, resumes it after a pause, and waits until every message of the
 * backup took effect once.
 *
 * Checks `eventually-restored`: every restore ends, and each message and timer of the backup takes effect once.
 */
export function restoreInto(cluster: SimCluster, restored: RestoreLog, old: OldCluster): void {
  const { plan, world, director, ledger, healing } = cluster;
  const { backup, counters } = old;
  const fail = (what: string): Error => world.failure(what, new Violation(name, `in the new cluster, ${what}`));
  awaitSettled(world, [], withinMs);
  for (const [agent, checkpoint] of backup.checkpoints)
    restored.restoring(backup.source.id, agent, checkpoint, old.index);
  const ends: (ErrorBody | undefined)[] = [];
  let majority: NodeId[] | undefined;
  const random = world.random.fork('restorer');
  const restorer = new Restorer(world, random, () => majority);
  const onEnd = (error?: ErrorBody): void => void ends.push(error);
  const takeOver = (error?: ErrorBody): void => {
    if (error || old.takeOverAfterMs === undefined) onEnd(error);
    else world.timeline.after(old.takeOverAfterMs, () => restorer.takeOver(backup, onEnd));
  };
  const resume = (): void =>
    restorer.endPause('restoreResume', backup.source.id, undefined, (error) =>
      error ? onEnd(error) : restorer.deleteLostSecrets(takeOver),
    );
  // A pause either ends among the faults, or outlasts them so that the paused cluster can be read.
  const pauses = random.fork('pause');
  const isRead = !old.losesMinority && pauses.chance(0.5);
  restorer.cluster(backup, (error) => {
    if (error || isRead) onEnd(error);
    else world.timeline.after(drawMoment(pauses), resume);
  });
  const awaitEnd = (): void => {
    world.runUntil(() => ends.length > 0, withinMs, 'the end of the restore', name);
    if (ends[0] !== undefined) throw fail(`the restore was refused: ${ends[0].message}`);
  };
  // An agent that had not run yet has no checkpoint, but messages may be on their way to it.
  const wanted = counters.filter((agent) => {
    const record = backup.state.agents.get(agent);
    return record !== undefined && !lacksCheckpoint(backup, record);
  });
  director.begin(plan.strikes);
  if (old.losesMinority) {
    world.runFor(drawMoment(random.fork('minority')));
    cluster.foreignAgents = () => [...ledger.agents.keys()];
    majority = cluster.leaveMinority();
    cluster.awaitMajority(majority);
    awaitEnd();
    cluster.expectProgress(majority, [new Load(world, wanted).demanding(wanted)]);
    old.inMajority?.(majority);
    cluster.expectFinished(majority, wanted);
  } else {
    world.runFor(plan.faultsMs);
    director.end();
  }
  healing.heal(world.nodes);
  awaitEnd();
  if (isRead) {
    expectUnchanged(world, backup, wanted);
    old.whilePaused?.();
    ends.length = 0;
    resume();
    awaitEnd();
  }
  let wrong: string | undefined;
  for (const endMs = world.nowMs + withinMs; world.nowMs < endMs; world.runFor(500)) {
    wrong = whatIsWrong(readCounts(world, wanted), wanted, old);
    if (wrong === undefined) return;
  }
  throw fail(wrong ?? 'no time was left');
}

type Counts = ReadonlyMap<string, CounterState['counts']>;

function readCounts(world: World, agents: readonly string[]): Counts {
  const [node = ''] = world.running;
  const reads = agents.map((agent) => world.request(node, { type: 'state', agent, ttlMs: 3_000 }));
  world.runUntil(() => reads.every(({ state }) => state !== 'waiting'), withinMs, 'the states of the counters', name);
  const states = reads.flatMap(({ outcome }) =>
    outcome?.ok ? [(outcome as Outcome<'state'> & { ok: true }).result] : [],
  );
  return new Map(states.map(({ agent, state }: Results['state']) => [agent, countsIn(state)]));
}

/** The counters of a paused cluster can be read, and have the states of the backup. */
function expectUnchanged(world: World, { checkpoints }: Backup, agents: readonly string[]): void {
  const unread = new Set(agents.filter((agent) => checkpoints.has(agent)));
  const fail = (what: string): Error => world.failure(what, new Violation('anytime-paused', what));
  for (const endMs = world.nowMs + withinMs; unread.size > 0; world.runFor(500)) {
    if (world.nowMs >= endMs) throw fail(`the paused ${[...unread].join(', ')} cannot be read`);
    for (const [agent, counts] of readCounts(world, [...unread])) {
      const saved = countsIn(ownStateOf(checkpoints.get(agent) as SavedAgent));
      if (JSON.stringify(counts) !== JSON.stringify(saved)) throw fail(`the state of the paused ${agent} has changed`);
      unread.delete(agent);
    }
  }
}

function whatIsWrong(counts: Counts, agents: readonly string[], { backup, consequences, mayRepeat }: OldCluster) {
  for (const agent of agents) {
    const own = counts.get(agent);
    if (own === undefined) return `${agent} does not answer`;
    const saved = backup.checkpoints.get(agent);
    if (saved === undefined) continue;
    for (const serial of Object.keys(countsIn(ownStateOf(saved)))) {
      if (own[serial] === undefined) return `${agent} lacks serial ${serial} of the backup`;
      const { send, timer } = consequences?.bySerial.get(Number(serial)) ?? {};
      const caused = [[send?.to, send?.serial] as const, [agent, timer?.serial] as const];
      for (const [to = '', other] of caused) {
        const times = other === undefined ? 1 : (counts.get(to)?.[other] ?? 0);
        if (times > 1 && mayRepeat(to, other ?? 0)) continue;
        if (times !== 1) return `${to} counted serial ${other}, which ${agent} sent before the backup, ${times} times`;
      }
    }
  }
  return undefined;
}
