import type { Outcome, TaskOperation } from '../../kernel/interface/operation.ts';
import type { Message, MessageOf, TraceContext } from '../../kernel/wire/message.ts';
import type { StepName } from '../model/branch.ts';
import type { Unsent } from '../model/mailbox.ts';
import type { Address } from '../tasks/agent-outputs.ts';
import type { MailWakeups } from '../tasks/mail-wakeups.ts';
import type { QueuedTask } from '../tasks/task-queue.ts';

/** What an agent's instance reports to its node, and what it requests from it. */
export interface InstanceEvents {
  /**
   * A majority of the new holders has the state: the leader may commit the epoch. `from` is the step that it continued
   * from.
   */
  copied(agent: string, epoch: number, from: StepName | undefined): void;
  /** This node cannot run the agent: the leader should place it again. */
  relinquish(agent: string, epoch: number, reason: string): void;
  /**
   * The target of the agent's migration is prepared, or cannot be: the leader should continue the migration or end it.
   */
  prepared(outcome: MessageOf<'prepared'>): void;
  /**
   * A health report for the leader: crashes of the agent, its recovery from them, or refused tasks of a new version.
   */
  reportHealth(report: Extract<Message, { type: 'crashReport' | 'refusing' }>): void;
  answer(task: QueuedTask, answer: MessageOf<'taskAnswer'>): void;
  progress(task: QueuedTask, progress: MessageOf<'taskProgress'>): void;
  /** The agents to which an address refers now. */
  resolve(to: Address, unsent: Unsent, from: string): string[];
  /** One name for all names that may mean the same agent. */
  receiverOf(name: string): string;
  readonly wakeups: MailWakeups;
  /** Sends a task to another agent. */
  ask(operation: TaskOperation, done: (outcome: Outcome<'task'>) => void, trace?: TraceContext): void;
  /** Whether answers may be sent now. A fenced agent acknowledges nothing while its node cannot reach a majority. */
  mayAcknowledge(): boolean;
  /** Whether this cluster is a site of a home. */
  isAtSite(): boolean;
  /** Whether the agent came with the restore of this whole cluster. */
  isRestored(agent: string): boolean;
  /** Factor for the pauses between repeated messages: above 1 while a large cluster's leader, or this node, is late. */
  patience(): number;
}
