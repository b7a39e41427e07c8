import {
  type Artifact,
  type Part,
  Role,
  type StreamResponse,
  type Task,
  TaskState,
  type TaskStatus,
} from '@a2a-js/sdk';
import { contextLabel } from '../../../flows/model/run-tracer.ts';
import type { Asked, EndStatus, RunEvent, RunSummary } from '../../../flows/model/views.ts';
import { dataPart, howToAnswer, textPart } from './messages.ts';

/** An open approval of the task's run, or of a run below it. */
export type Question = Omit<Asked, 'type'>;

/** What a question shows. */
export interface Wording {
  question: string;
  details?: unknown;
}

/** What the state of a task follows from. */
export interface Standing {
  end: { status: EndStatus; message: string | undefined } | undefined;
  /** The oldest approval that is open. */
  asked: Question | undefined;
  isBegun: boolean;
  sinceMs: number;
}

export type Ids = Pick<Task, 'id' | 'contextId'>;

const forOtherToken = 'A called flow of another type waits for an approval. It needs a token for that type.';

const endStates: Record<EndStatus, TaskState> = {
  succeeded: TaskState.TASK_STATE_COMPLETED,
  failed: TaskState.TASK_STATE_FAILED,
  cancelled: TaskState.TASK_STATE_CANCELED,
};

/** A run that was started in another way is a context of its own. */
export const idsOf = ({ id, labels }: RunSummary): Ids => ({ id, contextId: labels?.[contextLabel] ?? id });

export function stateOf({ end, asked, isBegun }: Standing): TaskState {
  if (end !== undefined) return endStates[end.status];
  if (asked !== undefined) return TaskState.TASK_STATE_INPUT_REQUIRED;
  return isBegun ? TaskState.TASK_STATE_WORKING : TaskState.TASK_STATE_SUBMITTED;
}

/** `wording`: that of the open approval; undefined if the token may not read it. */
export function statusOf({ id, contextId }: Ids, standing: Standing, wording?: Wording): TaskStatus {
  const { end, asked, sinceMs } = standing;
  const said = (name: string, parts: Part[]) => ({
    messageId: `${id}/${name}`,
    contextId,
    taskId: id,
    role: Role.ROLE_AGENT,
    parts,
    metadata: undefined,
    extensions: [],
    referenceTaskIds: [],
  });
  const status = { state: stateOf(standing), timestamp: new Date(sinceMs).toISOString(), message: undefined };
  if (end?.message !== undefined) return { ...status, message: said(`${sinceMs}`, [textPart(end.message)]) };
  if (end !== undefined || asked === undefined) return status;
  const { approval } = asked;
  const text = wording === undefined ? forOtherToken : `${wording.question}\n\n${howToAnswer}`;
  const parts = [textPart(text), dataPart({ approval, ...wording })];
  return { ...status, message: said(approval, parts) };
}

export const artifactOf = (artifactId: string, name: string, part: Part): Artifact => ({
  artifactId,
  name,
  description: '',
  parts: [part],
  metadata: undefined,
  extensions: [],
});

export const artifactUpdate = (ids: Ids, artifact: Artifact, append: boolean, lastChunk: boolean): StreamResponse => ({
  payload: {
    $case: 'artifactUpdate',
    value: { taskId: ids.id, contextId: ids.contextId, artifact, append, lastChunk, metadata: undefined },
  },
});

/** What the events of a run add up to. Every node gets the same events, and so sends the same updates in the same order. */
export class EventSum {
  /** The number of events so far. */
  position = 0;
  standing: Standing;
  /** The approvals that were answered by messages, by the id of the message. */
  readonly answered = new Map<string, string>();
  readonly #ids: Ids;
  /** The run's own approvals by their key, and those of called runs by their id. */
  readonly #open = new Map<string, Question>();
  readonly #streams = new Map<string, { name: string; text: string }>();
  #keepsText = true;

  constructor(run: RunSummary) {
    this.#ids = idsOf(run);
    this.standing = { end: undefined, asked: undefined, isBegun: false, sinceMs: run.startedMs };
  }

  get questions(): Question[] {
    return [...this.#open.values()];
  }

  /** The streams so far. Their text is not kept from then on, since a follower may stay for days. */
  takeStreams(): Artifact[] {
    const artifacts = [...this.#streams].map(([id, { name, text }]) => artifactOf(id, name, textPart(text)));
    for (const stream of this.#streams.values()) stream.text = '';
    this.#keepsText = false;
    return artifacts;
  }

  /** Returns the update of an artifact, if the event is one. `standing` is replaced when the status changes. */
  add(event: RunEvent): StreamResponse | undefined {
    this.position += 1;
    if (!('atMs' in event)) {
      const { stream, name } = event;
      const before = event.type === 'piece' ? this.#streams.get(stream) : undefined;
      const text = event.type === 'piece' ? event.text : '';
      this.#streams.set(stream, { name, text: this.#keepsText ? (before?.text ?? '') + text : '' });
      return artifactUpdate(this.#ids, artifactOf(stream, name, textPart(text)), before !== undefined, false);
    }
    this.#changeStatus(event);
    if (event.type !== 'closed' || event.error !== undefined) return undefined;
    const stream = `${this.#ids.id}/${event.key}`;
    if (!this.#streams.has(stream)) return undefined;
    return artifactUpdate(this.#ids, artifactOf(stream, event.name, textPart('')), true, true);
  }

  #changeStatus(event: Extract<RunEvent, { atMs: number }>): void {
    let { end, isBegun } = this.standing;
    if (event.type === 'ended') end = { status: event.status, message: event.error?.message };
    else if (event.type === 'retried') end = undefined;
    else if (event.type === 'opened') {
      const { key, approval, atMs } = event;
      if (approval !== undefined) this.#open.set(key, { approval, run: this.#ids.id, atMs });
      isBegun = true;
    } else if (event.type === 'asked') this.#open.set(event.approval, event);
    else if (event.type === 'closed' || event.type === 'settled') {
      const key = event.type === 'closed' ? event.key : event.approval;
      const approval = this.#open.get(key)?.approval;
      if (approval !== undefined && event.request !== undefined) this.answered.set(event.request, approval);
      this.#open.delete(key);
    }
    const [asked] = this.#open.values();
    const next = { end, asked, isBegun, sinceMs: event.atMs };
    const isOtherQuestion = end === undefined && asked !== this.standing.asked;
    if (isOtherQuestion || stateOf(next) !== stateOf(this.standing)) this.standing = next;
  }
}
