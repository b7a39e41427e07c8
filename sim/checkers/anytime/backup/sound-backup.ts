import { decodeMailbox } from '../../../../node/agents/model/mailbox.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { Checkpoint, NodeId } from '../../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import type { CounterState } from '../../../agents/counter.ts';
import type { BackupLog } from '../../../clients/backup/logs.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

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
  #judge(agent: string, checkpoint: Checkpoint | undefined, acknowledged: readonly number[] = []): string[] {
    const { state } = checkpoint ?? {};
    const counts = state === undefined ? {} : countsIn(state.subarray(0, decodeMailbox(state).length));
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
