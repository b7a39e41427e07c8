import { resultsIn } from '../../../node/agents/tasks/result-table.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { TaskResult } from '../../../node/kernel/wire/messages.ts';
import type { Observer } from '../../engine/checker.ts';
import type { ReplicaChange } from '../../engine/replica-logs.ts';
import type { CounterState } from '../counter.ts';
import type { World } from '../world.ts';
import { ResultsOnDisk } from './results-on-disk.ts';
import { agentOn } from './stored-agent.ts';

type Report = EffectOf<'report'>['report'];

/**
 * The state from which an agent continues after an accepted loss. `counted`: the total after each serial in that state;
 * 0 where it is unknown.
 */
export interface WentBack {
  state: CounterState;
  counted: ReadonlyMap<number, number>;
}

/** Is told when acknowledgements of an agent become void because an operator accepted a loss. */
export interface Promises {
  goBack(agent: string, to: WentBack | undefined): void;
}

interface Loss {
  index: number;
  /** Tasks with their answers that are part of the state from which the agent continued. */
  kept: ReadonlySet<string>;
  /** Time when the log first reported a later epoch as active, ms; infinity before. */
  goesOnMs: number;
}

const decoder = new TextDecoder();

/**
 * Losses that operators accepted, as the world knows them. The disk of the chosen replica shows which state the agent
 * continues from, and for every answer whether it belongs to the history that continues or to the lost part.
 */
export class AcceptedLosses implements Observer {
  readonly #world: World;
  readonly #promises: Promises;
  readonly #losses = new Map<string, Loss>();
  readonly #disks = new ResultsOnDisk(answerIn);
  /** The highest epoch in which any disk has an answer, by agent, and by task with answer. */
  readonly #epochs = new Map<string, Map<string, number>>();
  #index = 0;

  constructor(world: World, promises: Promises) {
    this.#world = world;
    this.#promises = promises;
  }

  /** Returns whether an answer belongs to a history that an operator gave up. */
  isLost(agent: string, task: string, total: number): boolean {
    const loss = this.#losses.get(agent);
    const answer = `${task} ${total}`;
    return loss !== undefined && !loss.kept.has(answer) && (this.#epochs.get(agent)?.get(answer) ?? 0) < loss.index;
  }

  /** Returns whether the agent is between an operator's decision and the first active epoch after it. */
  mayBeLost(agent: string): boolean {
    return this.#losses.get(agent)?.goesOnMs === Number.POSITIVE_INFINITY;
  }

  /** Time when an agent continued after its last accepted loss, ms; -Infinity when it had none. */
  goesOnMs(agent: string): number {
    return this.#losses.get(agent)?.goesOnMs ?? Number.NEGATIVE_INFINITY;
  }

  /** Log index of the last accepted loss of an agent. */
  indexOf(agent: string): number | undefined {
    return this.#losses.get(agent)?.index;
  }

  replicaChanged(node: NodeId, change: ReplicaChange): void {
    this.#disks.replicaChanged(node, change, (agent, epoch, all) => {
      let epochs = this.#epochs.get(agent);
      if (epochs === undefined) this.#epochs.set(agent, (epochs = new Map()));
      for (const answer of all) epochs.set(answer, Math.max(epoch, epochs.get(answer) ?? 0));
    });
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { agent, epoch = 0, from, sequence } = details as unknown as Details;
    const loss = this.#losses.get(agent);
    if (kind === 'agentDeleted') this.#losses.delete(agent);
    if (kind === 'agentActive' && loss !== undefined && epoch > loss.index) {
      loss.goesOnMs = Math.min(loss.goesOnMs, this.#world.nowMs);
    }
    if (kind !== 'agentRecovered') return;
    const found = this.#read(agent, from, epoch, sequence);
    this.#losses.set(agent, { index, kept: found?.kept ?? new Set(), goesOnMs: Number.POSITIVE_INFINITY });
    this.#promises.goBack(agent, found?.to);
  }

  /** Reads the checkpoint that the operator was shown; undefined when it is not on the disk, or is not a counter's. */
  #read(agent: string, node: NodeId, epoch: number, sequence: number) {
    if (this.#world.gone.has(node)) return undefined;
    const found = agentOn(this.#world.host(node).disk, agent);
    if (found?.epoch !== epoch || found.sequence !== sequence) return undefined;
    const state = JSON.parse(decoder.decode(found.state)) as CounterState;
    if (state.counts === undefined) return undefined;
    const kept = new Set(
      resultsIn(found.rows)
        .map(answerIn)
        .filter((answer) => answer !== undefined),
    );
    const counted = new Map(Object.keys(state.counts).map((serial) => [Number(serial), 0]));
    for (const answer of kept) {
      const [, serial, total] = /^task-(\d+) (\d+)$/.exec(answer) ?? [];
      if (serial !== undefined) counted.set(Number(serial), Number(total));
    }
    return { kept, to: { state, counted } };
  }
}

/** Formats a task with the total in its answer; undefined for an answer that is not a counter's. */
function answerIn({ task, ok, value }: Pick<TaskResult, 'task' | 'ok' | 'value'>): string | undefined {
  const total = ok ? totalIn(value) : undefined;
  return total === undefined ? undefined : `${task} ${total}`;
}

/** Returns the total in a counter's answer; undefined for other answers. */
export function totalIn(value: Uint8Array): number | undefined {
  if (value.byteLength === 0 || value[0] !== '{'.charCodeAt(0)) return undefined;
  const { total } = JSON.parse(decoder.decode(value)) as { total?: unknown };
  return typeof total === 'number' ? total : undefined;
}

interface Details {
  agent: string;
  epoch?: number;
  from: NodeId;
  sequence: number;
}
