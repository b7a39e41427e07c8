import { spaces } from '../../../node/agents/model/row-spaces.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { NodeId, TaskResult } from '../../../node/kernel/wire/message.ts';
import { applyBatch, digestOf, sliceOf } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type Rows, rowsUnder } from '../../../node/lib/rows/rows.ts';
import { fromBytes, whyIn } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Answer, Program } from '../../engine/program.ts';
import type { ReplicaChange } from '../../engine/replica-logs.ts';
import { ResultsOnDisk } from '../../world/oracle/results-on-disk.ts';
import { newestOn } from '../../world/oracle/stored-agent.ts';
import type { World } from '../../world/world.ts';
import { handleAlone } from './agent-module.ts';
import type { Guests, GuestTask } from './guests.ts';

interface Kept {
  rows: Rows;
  results: TaskResult[];
  state: string;
}

const refusalKey = (agent: string, task: string, value: Uint8Array): string => `${agent} ${task} ${fromBytes(value)}`;

/**
 * The answers, refusals and final state of users' agents equal those of a single undisturbed instance of their code that
 * gets the same tasks in the order on the disks. Agents that use time or randomness cannot be compared.
 */
export class Replayed implements Checker {
  readonly name = 'eventually-replayed';
  readonly #world: World;
  readonly #guests: Guests;
  readonly #program: Program;
  /** Tasks that agents received from other agents and from timers, by agent and task id. */
  readonly #givenTasks = new Map<string, Uint8Array>();
  /**
   * Refusals that runners reported within the task's time, each with its epoch. A result on disk does not say who refused
   * the task.
   */
  readonly #refusals = new Map<string, number>();
  /** The rows lack the results of messages that have settled. */
  readonly #results = new ResultsOnDisk((result) => result);
  /** Agents that were not compared, each with the reason. */
  readonly notCompared = new Map<string, string>();

  constructor(world: World, guests: Guests, program: Program) {
    this.#world = world;
    this.#guests = guests;
    this.#program = program;
  }

  decided(_node: NodeId, { agent, task, payload }: EffectOf<'runTask'>): void {
    // Ids of users' tasks never begin with `~`.
    if (task.startsWith('~') && this.#guests.sentTasks.has(agent)) this.#givenTasks.set(`${agent} ${task}`, payload);
  }

  happened(_node: NodeId, event: Event): void {
    if (event.type !== 'taskRan' || event.ok || !this.#guests.sentTasks.has(event.agent)) return;
    if (!whyIn(event.value).late) this.#refusals.set(refusalKey(event.agent, event.task, event.value), event.epoch);
  }

  replicaChanged(node: NodeId, change: ReplicaChange): void {
    if (this.#guests.agents.includes(change.agent)) this.#results.replicaChanged(node, change, () => {});
  }

  finish(): void {
    for (const agent of this.#guests.agents) {
      const kept = this.#newest(agent);
      const tasks = this.#guests.sentTasks.get(agent) ?? new Map<string, GuestTask>();
      if (kept === undefined) this.notCompared.set(agent, 'no disk has its state');
      else this.#compare(agent, kept, tasks);
    }
  }

  /** The newest state on any disk, with the results that led to it. */
  #newest(agent: string): Kept | undefined {
    const newest = newestOn(
      this.#world.nodes.map((node) => this.#world.host(node).disk),
      agent,
    );
    if (newest === undefined) return undefined;
    const results = new Map(this.#results.upTo(agent, newest).map((result) => [result.sequence, result]));
    return {
      results: [...results.values()].sort((a, b) => a.sequence - b.sequence),
      state: fromBytes(newest.state),
      rows: rowsUnder(newest.rows, spaces.own),
    };
  }

  #compare(agent: string, { results, state: kept, rows }: Kept, tasks: ReadonlyMap<string, GuestTask>): void {
    const instance = this.#startAlone(agent);
    for (const { task, ok, value, valueDropped, cancelled } of results) {
      const sent = tasks.get(task) ?? this.#fromAgents(agent, task);
      if (sent === undefined) throw new Violation(this.name, `${agent} did ${task}, which nobody sent`);
      // A task that was cancelled, ran out of time, crashed or was refused by the node leaves no trace in the state.
      const refusedIn = ok || cancelled === true ? undefined : this.#refusals.get(refusalKey(agent, task, value));
      if (!ok && refusedIn === undefined) continue;
      const { ok: isDoneAlone, value: alone } = instance.handle(sent.payload, task, refusedIn);
      if (instance.isUncertain()) return void this.notCompared.set(agent, 'it uses time or chance');
      if (!ok && isDoneAlone) {
        const why = whyIn(value).reason.slice(0, 300);
        const instead = fromBytes(alone).slice(0, 300);
        throw new Violation(this.name, `${agent} refused ${task} (${why}), alone it answers ${instead}`);
      }
      const answer = sent.answered?.value;
      // Long values of old answers are not kept on disk. The client's answer is still compared.
      const remembered = valueDropped ? alone : value;
      for (const [who, bytes] of [['alone', alone] as const, ['its client was told', answer] as const]) {
        if (bytes !== undefined && ok && fromBytes(bytes) !== fromBytes(remembered)) {
          const differs = `${who}: ${fromBytes(bytes).slice(0, 300)}, kept: ${fromBytes(remembered).slice(0, 300)}`;
          throw new Violation(this.name, `${agent} answered ${task} differently. ${differs}`);
        }
      }
    }
    const [here, there] = [rows, instance.rows].map((all) =>
      digestOf(sliceOf(all, allKeys, Number.POSITIVE_INFINITY).puts),
    );
    const alone = instance.state();
    if (alone === kept && here !== there) throw new Violation(this.name, `${agent} has other rows than it has alone`);
    if (alone !== kept) {
      throw new Violation(
        this.name,
        `${agent} came to ${kept.slice(0, 300)}, alone it comes to ${alone.slice(0, 300)}`,
      );
    }
  }

  #fromAgents(agent: string, task: string): Pick<GuestTask, 'payload' | 'answered'> | undefined {
    const payload = this.#givenTasks.get(`${agent} ${task}`);
    return payload && { payload, answered: undefined };
  }

  #startAlone(agent: string) {
    let uncertain = false;
    const doubt = (): number => {
      uncertain = true;
      return 0;
    };
    const context = { agent, type: this.#guests.settings.type, epoch: 0, startedMs: 0, wallMs: doubt, random: doubt };
    let started = this.#program.start(context, undefined);
    let { state } = started;
    const rows = new Overlay();
    if (started.firstRows !== undefined) applyBatch(started.firstRows, rows);
    // An agent that fences refuses by its epoch.
    const handle = (payload: Uint8Array, task: string, epoch = context.epoch): Answer => {
      const attempt = (): Answer => {
        started.renew?.(epoch);
        return handleAlone(started, rows, payload, task);
      };
      let answer: Answer;
      try {
        answer = attempt();
      } catch {
        // An earlier task may have left an error behind. A node, too, restarts the code and retries the task.
        started = this.#program.start(context, state);
        answer = attempt();
      }
      state = answer.state;
      return answer;
    };
    return { handle, rows, state: () => fromBytes(state), isUncertain: () => uncertain };
  }
}
