import { createHash } from 'node:crypto';
import {
  type Artifact,
  type Message,
  type Part,
  Role,
  type StreamResponse,
  type Task,
  TaskState,
  type TaskStatus,
} from '@a2a-js/sdk';
import { type A2AError, ContentTypeNotSupportedError, RequestMalformedError } from '@a2a-js/sdk/errors';
import { isObject, parseExactly } from '../../../lib/json.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { type Asked, contextLabel, type EndStatus, type RunEvent, type RunSummary } from '../../flows/model/views.ts';

const contextLengthMax = 256;

export const malformed = (what: string): A2AError => new RequestMalformedError(`${what} Nothing was changed.`);

const plain = { metadata: undefined, filename: '', mediaType: '' };
const textPart = (value: string): Part => ({ ...plain, content: { $case: 'text', value } });
const dataPart = (value: unknown): Part => ({ ...plain, content: { $case: 'data', value } });

/** The part for a user's JSON. A2A has none for `null`. */
export function partOf(json: string): Part | undefined {
  const value = parseExactly(json);
  return typeof value === 'string' ? textPart(value) : value === null ? undefined : dataPart(value);
}

/** Throws unless a flow can take the message. */
export function checked(message: Message | undefined): Message {
  if (!message?.messageId) throw malformed('The request has no "message" with a "messageId".');
  if (message.role !== Role.ROLE_USER) throw malformed('The "role" of the message must be ROLE_USER.');
  if (message.contextId.length > contextLengthMax)
    throw malformed(`A "contextId" has at most ${contextLengthMax} characters.`);
  const kinds = message.parts.map(({ content }) => content?.$case);
  if (kinds.length === 0 || kinds.includes(undefined))
    throw malformed('The message needs parts with "text" or "data".');
  if (kinds.includes('raw') || kinds.includes('url')) {
    throw new ContentTypeNotSupportedError(
      'A flow takes no files. Nothing was changed. Send parts with "text" or "data".',
    );
  }
  return message;
}

/** The same for a repeated message. Clients choose their ids, so those of different tokens never meet. */
export const idOf = ({ messageId }: Message, flow: string, keySpace: string): string =>
  `a2a-${createHash('sha256')
    .update(JSON.stringify([flow, keySpace, messageId]))
    .digest('hex')
    .slice(0, 32)}`;

/** The JSON of a run's input: the text of all parts, the data of the only one, or else the list of their values. */
export function inputOf({ parts }: Message): string {
  const values = parts.map(({ content }) => content?.value);
  if (parts.every(({ content }) => content?.$case === 'text')) return JSON.stringify(values.join('\n'));
  return JSON.stringify(values.length === 1 ? values[0] : values);
}

export interface Answer {
  approved: boolean;
  comment?: string;
  /** The id of the approval that is meant. */
  approval?: string;
}

const howToAnswer = 'Answer with the text "yes" or "no", or with the data {"approved": true, "comment": "…"}.';

/** Only a plain word counts, since "yes, but not today" is no approval. */
export function answerOf({ parts }: Message): Answer {
  const data: unknown = parts.find(({ content }) => content?.$case === 'data')?.content?.value;
  if (isObject(data) && typeof data.approved === 'boolean') {
    const { approved, comment = '', approval = '' } = data;
    if (typeof approval === 'string' && typeof comment === 'string' && comment.length <= flowLimits.textLengthMax) {
      return { approved, ...(comment && { comment }), ...(approval && { approval }) };
    }
    throw malformed(`"approval" and "comment" are texts of at most ${flowLimits.textLengthMax} characters.`);
  }
  const word = parts.length === 1 && data === undefined ? String(parts[0]?.content?.value).trim() : '';
  if (/^(yes|approved?)[.!]?$/i.test(word)) return { approved: true };
  if (/^(no|reject(ed)?)[.!]?$/i.test(word)) return { approved: false };
  throw malformed(`The message is no answer to the approval that the task waits for. ${howToAnswer}`);
}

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
