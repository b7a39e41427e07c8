import { agentsIn, readMessageId } from '../../../node/agents/model/task.ts';
import { MailReader } from '../../../node/agents/tasks/mail-table.ts';
import { ResultTable, resultsIn } from '../../../node/agents/tasks/result-table.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { noRows, type Rows } from '../../../node/lib/rows/rows.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { SavedAgent } from './saved-agent.ts';

/** What the checker reads of a backup. */
export interface JudgedBackup {
  state: { agents: { get(agent: string): { created: number } | undefined } };
  checkpoints: ReadonlyMap<string, SavedAgent>;
  missing: ReadonlySet<string>;
}

/** An agent that has never run. */
const unstarted = { epoch: 0, sequence: 0, rows: noRows };

const knows = (rows: Rows, task: string): boolean =>
  new ResultTable({ nowMs: 0, wallMs: 0, settings: defaultSettings }, new Overlay(rows)).known(task, 0) !== undefined;

/**
 * A backup is a consistent cut. No receiver in it has a message that its sender has not sent, which would take effect
 * again after a restore. And no sender has settled a message that its receiver lacks, which would be lost.
 */
export class ConsistentCut implements Checker {
  readonly name = 'anytime-consistent-cut';
  readonly #isJudged: (agent: string) => boolean;
  /** The messages that have run, each with its receiver. */
  readonly #delivered = new Map<string, { agent: string; epoch: number }>();

  /** `isJudged`: whether the agent gives none of its messages up, and no operator has let it go back. */
  constructor(isJudged: (agent: string) => boolean) {
    this.#isJudged = isJudged;
  }

  decided(_node: NodeId, { agent, epoch, task }: EffectOf<'runTask'>): void {
    if (readMessageId(task) !== undefined) this.#delivered.set(task, { agent, epoch });
  }

  judge(backup: JudgedBackup): void {
    for (const [agent, { rows }] of backup.checkpoints) {
      for (const { task } of this.#isJudged(agent) ? resultsIn(rows) : []) {
        const sender = this.#senderOf(task, backup);
        if (sender !== undefined && !sender.hasSent)
          throw new Violation(
            this.name,
            `in a backup, ${agent} has the message ${task}, which ${sender.agent} has not sent`,
          );
      }
    }
    for (const [task, { agent, epoch }] of this.#delivered) {
      const sender = this.#senderOf(task, backup);
      const receiver = this.#saved(agent, backup);
      if (!sender?.hasSent || receiver === undefined || epoch < receiver.created) continue;
      if (new MailReader(sender.rows).payloadOf(task) === undefined && !knows(receiver.rows, task))
        throw new Violation(
          this.name,
          `in a backup, ${sender.agent} has settled the message ${task}, which ${agent} lacks`,
        );
    }
  }

  #saved(agent: string, { state, checkpoints, missing }: JudgedBackup) {
    const created = state.agents.get(agent)?.created;
    if (created === undefined || missing.has(agent) || !this.#isJudged(agent)) return undefined;
    return { ...(checkpoints.get(agent) ?? unstarted), agent, created };
  }

  /** Undefined if the task is no message, or one of a branch or of an earlier agent with the sender's name. */
  #senderOf(task: string, backup: JudgedBackup) {
    const message = readMessageId(task);
    if (message === undefined) return undefined;
    const { agents, created } = agentsIn(message.sender);
    const sender = this.#saved(agents[0] ?? '', backup);
    return sender?.created === created ? { ...sender, hasSent: message.step <= sender.sequence } : undefined;
  }
}
