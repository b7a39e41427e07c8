import { moveOfOrigin } from '../../../node/agents/model/federation.ts';
import { nodeCodeOf } from '../../../node/agents/model/node-code.ts';
import { resultOf, resultsIn } from '../../../node/agents/tasks/result-table.ts';
import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, joined } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { CounterState } from '../../world/counter.ts';
import { ownStateOf, type SavedAgent } from './saved-agent.ts';

/**
 * Is told of each backup when it begins. The function that it returns is called if the backup succeeds. `unconfirmed`:
 * the agents that were read from their replicas while one was away, so that their last steps may never be acknowledged.
 */
export interface BackupLog {
  begin(): (
    checkpoints: ReadonlyMap<string, SavedAgent>,
    missing: ReadonlySet<string>,
    unconfirmed?: readonly string[],
  ) => void;
}

/** Is told with which rows, and above which epoch, an agent is to be restored under an id. */
export interface RestoreLog {
  restoring(id: string, agent: string, saved: SavedAgent, above: number): void;
}

type Counts = CounterState['counts'];

/** The counts in a counter's own state. */
export const countsIn = (own: Uint8Array): Counts => (JSON.parse(fromBytes(own)) as CounterState).counts;

/**
 * A backup has every task that was acknowledged before it began, and only steps that last: every later read of the agent
 * has the tasks of the backup.
 */
export class SoundBackup implements Checker, BackupLog {
  readonly name = 'anytime-sound-backup';
  readonly #isJudged: (agent: string) => boolean;
  /** The serials that each agent has acknowledged, in that order. */
  readonly #acknowledged = new Map<string, number[]>();
  /** The serials that any backup has of each agent. */
  readonly #backedUp = new Map<string, ReadonlySet<string>>();
  /** For each read that is under way, the serials that were in backups when it began. */
  readonly #reads = new Map<string, ReadonlySet<string>>();

  /** `isJudged`: whether the agent is a counter that no operator has let go back. */
  constructor(isJudged: (agent: string) => boolean) {
    this.#isJudged = isJudged;
  }

  begin(): ReturnType<BackupLog['begin']> {
    const before = new Map([...this.#acknowledged].map(([agent, serials]) => [agent, [...serials]]));
    return (checkpoints, missing, unconfirmed = []) => {
      for (const agent of new Set([...before.keys(), ...checkpoints.keys()])) {
        if (!this.#isJudged(agent) || missing.has(agent)) continue;
        const serials = this.#judge(agent, checkpoints.get(agent), before.get(agent));
        if (!unconfirmed.includes(agent))
          this.#backedUp.set(agent, new Set([...(this.#backedUp.get(agent) ?? []), ...serials]));
      }
    };
  }

  /** Returns the serials in the checkpoint. */
  #judge(agent: string, saved: SavedAgent | undefined, acknowledged: readonly number[] = []): string[] {
    const counts = saved === undefined ? {} : countsIn(ownStateOf(saved));
    const lost = acknowledged.find((serial) => counts[serial] === undefined);
    if (lost !== undefined)
      throw new Violation(this.name, `a backup lacks serial ${lost}, which ${agent} had acknowledged before it began`);
    return Object.keys(counts);
  }

  asked(node: NodeId, request: string, operation: Operation): void {
    const serials = operation.type === 'state' ? this.#backedUp.get(operation.agent) : undefined;
    if (serials !== undefined) this.#reads.set(`${node} ${request}`, serials);
  }

  answered(node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    const serials = this.#reads.get(`${node} ${request}`);
    this.#reads.delete(`${node} ${request}`);
    if (!outcome.ok || !(operation.type === 'task' || operation.type === 'state')) return;
    const { agent } = operation;
    if (!this.#isJudged(agent)) return;
    if (operation.type === 'task') return this.#note(agent, operation.payload);
    const counts = countsIn((outcome.result as Results['state']).state);
    const lost = serials?.values().find((serial) => counts[serial] === undefined);
    if (lost !== undefined) throw new Violation(this.name, `a backup has serial ${lost}, which ${agent} lacks later`);
  }

  /** The retry of a dead-lettered task may come without its payload. */
  #note(agent: string, payload: Uint8Array): void {
    if (payload.byteLength === 0) return;
    const serials = this.#acknowledged.get(agent) ?? [];
    serials.push(JSON.parse(fromBytes(payload)).serial);
    this.#acknowledged.set(agent, serials);
  }
}

/** The readable replicas of an agent on all disks. */
type RowsOnDisks = (agent: string) => Iterable<SavedAgent>;

interface Expected {
  own: string;
  sequence: number;
  above: number;
  /** The tasks that have a result. */
  results: readonly string[];
}

interface Incarnation extends Expected {
  /** Log index of its creation. */
  index: number;
  /** A task or a conversion may have changed the state. */
  hasMoved: boolean;
  /** Log index of its deletion. Its results may be gone from all disks then, and a lagging host may still start it. */
  deleted?: number;
}

/**
 * A restored agent starts with the state of its checkpoint, never with another or none, and with its task results, which
 * keep a repeated task from taking effect twice. All its epochs are above those of the cluster that it comes from.
 */
export class Restored implements Checker, RestoreLog {
  readonly name = 'anytime-restored';
  /** By the id of the restore and the agent. */
  readonly #expected = new Map<string, Expected>();
  readonly #incarnations = new Map<string, Incarnation>();
  readonly #rowsOnDisks: RowsOnDisks;

  constructor(rowsOnDisks: RowsOnDisks) {
    this.#rowsOnDisks = rowsOnDisks;
  }

  restoring(id: string, agent: string, saved: SavedAgent, above: number): void {
    const results = resultsIn(saved.rows).map(({ task }) => task);
    const { sequence } = saved;
    this.#expected.set(`${id} ${agent}`, {
      own: fromBytes(ownStateOf(saved)),
      sequence,
      above,
      results: results.toArray(),
    });
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const gone = kind === 'agentDeleted' ? this.#incarnations.get(String(details['agent'])) : undefined;
    if (gone !== undefined && index > gone.index) gone.deleted = Math.min(index, gone.deleted ?? index);
    if (kind !== 'agentsRestoring') return;
    for (const agent of details['agents'] as string[]) {
      const expected = this.#expected.get(`${details['id']} ${agent}`);
      if (expected !== undefined && index > (this.#incarnations.get(agent)?.index ?? 0))
        this.#incarnations.set(agent, { ...expected, index, hasMoved: false });
    }
  }

  decided(_node: NodeId, { agent, epoch }: EffectOf<'runTask'>): void {
    const known = this.#incarnations.get(agent);
    if (known !== undefined && epoch > known.index) known.hasMoved = true;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const { agent, epoch, state, more = [], change } = effect;
    const known = this.#incarnations.get(agent);
    // The agent that was replaced may still restart on a node that lags.
    if (known === undefined || epoch < known.index) return;
    // An agent that has moved to another cluster may come back under its name, with a later state.
    if (epoch > (known.deleted ?? epoch)) return;
    const fail = (what: string): never => {
      throw new Violation(this.name, `${node} starts the restored ${agent} in epoch ${epoch}${what}`);
    };
    if (epoch <= known.above) fail(`, which is not above ${known.above}`);
    const own = state === undefined ? fail(' without a state') : fromBytes(joined([state, ...more]));
    if (!known.hasMoved && own !== known.own) fail(` from ${own}, and its checkpoint is ${known.own}`);
    if (!known.hasMoved && known.deleted === undefined) {
      const lost = this.#lostResult(agent, known);
      if (lost !== undefined) fail(`, and a replica of it lacks the result of ${lost}`);
    }
    known.hasMoved ||= change !== undefined;
  }

  /** Only the step of the restore is compared, since later ones may let results expire without running any code. */
  #lostResult(agent: string, { index, sequence, results }: Incarnation): string | undefined {
    for (const { rows, ...position } of this.#rowsOnDisks(agent)) {
      if (position.epoch < index || position.sequence !== sequence) continue;
      const lost = results.find((task) => resultOf(rows, task) === undefined);
      if (lost !== undefined) return lost;
    }
    return undefined;
  }
}

interface PausedIncarnation {
  /** The id of its restore. */
  id: string;
  /** Log index of its creation. Lower epochs are those of an agent that it has replaced. */
  created: number;
  /** Log index of its deletion. Higher epochs are those of a later agent. */
  deleted?: number;
}

/**
 * Until an operator has asked to resume a restore, none of its agents loads or starts users' code, or runs a task. In a
 * restored cluster, no agent at all does, and no message leaves a node. Blobs and the audit archive are exempt.
 */
export class Paused implements Checker {
  readonly name = 'anytime-paused';
  readonly #incarnations = new Map<string, PausedIncarnation>();
  /** By name, the latest creation of an agent that an operator has asked to resume. A replacement skips one index. */
  readonly #resumed = new Map<string, number>();
  /** The ids of whole restores that have begun, and whether an operator has asked to resume each. */
  readonly #clusters = new Map<string, boolean>();
  /** The whole restore that pauses the cluster now. */
  #pausing: string | undefined;

  /** Whether the whole cluster has to stand still. */
  get isClusterPaused(): boolean {
    return this.#pausing !== undefined;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type !== 'restoreResume') return;
    const { id, name: agent, created = 0 } = operation;
    if (agent !== undefined) return void this.#resumed.set(agent, Math.max(created, this.#resumed.get(agent) ?? 0));
    this.#clusters.set(id, true);
    if (this.#pausing === id) this.#pausing = undefined;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const id = String(details['id']);
    const gone = kind === 'agentDeleted' ? this.#incarnations.get(String(details['agent'])) : undefined;
    if (gone !== undefined && index > gone.created) gone.deleted = Math.min(index, gone.deleted ?? index);
    if (kind === 'restoreBegun' && !this.#clusters.has(id)) this.#clusters.set((this.#pausing = id), false);
    // The cluster's own agents may run once its restore is abandoned. The restored ones never may.
    if (kind === 'restoreAbandoned' && this.#pausing === id) this.#pausing = undefined;
    if (kind !== 'agentsRestoring' || moveOfOrigin(id) !== undefined) return;
    for (const agent of details['agents'] as string[])
      if (index > (this.#incarnations.get(agent)?.created ?? 0)) this.#incarnations.set(agent, { id, created: index });
  }

  decided(node: NodeId, { agent, epoch, task }: EffectOf<'runTask'>): void {
    this.#judge(agent, epoch, `${node} runs the task ${task} of`);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'prepareAgent') this.#judge(effect.agent, effect.migration, `${node} loads the code of`);
    if (effect.type !== 'startAgent' || (effect.isPaused && nodeCodeOf(effect.source) !== undefined)) return;
    const { agent, epoch } = effect.identity ?? effect;
    this.#judge(agent, epoch, `${node} starts the code of`);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'taskAsk' && body.settledBelow !== undefined && this.isClusterPaused)
      throw new Violation(this.name, `${node} sends the message ${body.task} in a paused cluster`);
  }

  #judge(agent: string, epoch: number, what: string): void {
    const known = this.#incarnations.get(agent);
    const isMeant = known !== undefined && epoch >= known.created && epoch < (known.deleted ?? epoch + 1);
    const isResumed = isMeant && ((this.#resumed.get(agent) ?? 0) >= known.created || this.#clusters.get(known.id));
    const isPaused = this.isClusterPaused || (isMeant && !isResumed);
    if (isPaused && !modules.systemTypeOf(agent)?.isStorage)
      throw new Violation(this.name, `${what} ${agent}, which nobody has resumed`);
  }
}
