import { createHash } from 'node:crypto';
import { type Message, type Part, Role } from '@a2a-js/sdk';
import { type A2AError, ContentTypeNotSupportedError, RequestMalformedError } from '@a2a-js/sdk/errors';
import { isObject, parseExactly } from '../../../../lib/json.ts';
import { flowLimits } from '../../../flows/model/limits.ts';

const contextLengthMax = 256;

export const malformed = (what: string): A2AError => new RequestMalformedError(`${what} Nothing was changed.`);

const plain = { metadata: undefined, filename: '', mediaType: '' };
export const textPart = (value: string): Part => ({ ...plain, content: { $case: 'text', value } });
export const dataPart = (value: unknown): Part => ({ ...plain, content: { $case: 'data', value } });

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

export const howToAnswer = 'Answer with the text "yes" or "no", or with the data {"approved": true, "comment": "…"}.';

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
