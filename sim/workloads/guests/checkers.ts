import { decodeMailbox } from '../../../node/agents/model/mailbox.ts';
import { readReplicas, stateOnDisk } from '../../../node/agents/replication/restored.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { ReplicaRecord, StateParts, TaskResult } from '../../../node/kernel/wire/messages.ts';
import { fromBytes, whyIn } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Answer, Program } from '../../engine/program.ts';
import type { World } from '../../world/world.ts';
import type { Guests, GuestTask } from './guests.ts';

interface Kept {
  record: ReplicaRecord;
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
    let best: { node: NodeId; record: ReplicaRecord } | undefined;
    for (const node of this.#world.nodes) {
      const bytes = this.#world.host(node).disk.read(keys.replica(agent));
      if (bytes === undefined) continue;
      const record = ReplicaRecord.decode(bytes);
      const newer = best === undefined || record.epoch > best.record.epoch;
      const later = best?.record.epoch === record.epoch && record.sequence > best.record.sequence;
      if (newer || later) best = { node, record };
    }
    if (best === undefined) return undefined;
    const { disk } = this.#world.host(best.node);
    const results: TaskResult[] = [];
    for (let sequence = 1; sequence <= best.record.sequence; sequence++) {
      const bytes = disk.read(keys.result(agent, sequence, best.record.table));
      if (bytes !== undefined) results.push(TaskResult.decode(bytes));
    }
    const state = this.#stateOf(agent, best);
    return { record: best.record, results, state };
  }

  #stateOf(agent: string, { node, record }: { node: NodeId; record: ReplicaRecord }): string {
    const { disk } = this.#world.host(node);
    const list = disk.read(keys.state(agent));
    const wanted = [keys.replica(agent), keys.state(agent)];
    for (const part of list ? StateParts.decode(list).parts : []) wanted.push(keys.statePart(agent, part));
    for (let sequence = 1; sequence <= record.sequence; sequence++) wanted.push(keys.stateStep(agent, sequence));
    const records = new Map(wanted.flatMap((key) => [[key, disk.read(key)] as const]));
    for (const [key, value] of records) if (value === undefined) records.delete(key);
    const found = readReplicas(records as Map<string, Uint8Array>).get(agent);
    if (found === undefined) return '';
    const all = stateOnDisk(agent, defaultSettings, found).state.bytes();
    return fromBytes(all.subarray(0, decodeMailbox(all).length));
  }

  #compare(agent: string, { record, results, state: kept }: Kept, tasks: ReadonlyMap<string, GuestTask>): void {
    if (results.length < record.sequence) {
      this.notCompared.set(agent, 'it did more tasks than are remembered');
      return;
    }
    const instance = this.#startAlone(agent);
    for (const { task, ok, value, valueDropped, cancelled } of results) {
      // A step without a task only settles a message that the agent had sent; the agent's code did not run.
      if (task === '') continue;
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
    const alone = instance.state();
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
    // An agent that fences refuses by its epoch.
    const handle = (payload: Uint8Array, task: string, epoch = context.epoch): Answer => {
      const attempt = (): Answer => {
        started.renew?.(epoch);
        return started.handle(payload, false, task);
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
    return { handle, state: () => fromBytes(state), isUncertain: () => uncertain };
  }
}
