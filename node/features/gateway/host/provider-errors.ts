import type { Fields } from '../../../lib/json.ts';
import type { Provider } from '../schemas.ts';
import { errorIn } from './answers.ts';
import { jsonIn } from './model-request.ts';
import { Refusal, type Reply } from './replies.ts';

/** A provider with its key for one type. */
export interface Target {
  provider: Provider;
  key: string | undefined;
  /** The command that replaces the key. */
  keyCommand: string;
}

const reasonLengthMax = 500;
/** OpenAI's, Moonshot's and LiteLLM's words for an account without credit. */
const quotaCodes: readonly unknown[] = ['insufficient_quota', 'exceeded_current_quota_error', 'budget_exceeded'];
/** Alibaba's service uses OpenAI's code for its limit of tokens per minute, and links to this anchor. */
const minuteLimitMark = '#token-limit';

/** Providers quote a key whole, or its ends around stars or dots. */
function withoutKey(text: string, key: string | undefined): string {
  if (key === undefined) return text;
  const quotes = (word: string): boolean =>
    word.includes('**') || (key.length >= 12 && (word.includes(key.slice(0, 8)) || word.includes(key.slice(-4))));
  return text.replaceAll(key, '[key]').replace(/[\w*.+/=-]+/g, (word) => (quotes(word) ? '[key]' : word));
}

const reasonIn = ({ message }: Fields, fallback: string, key: string | undefined): string =>
  withoutKey(typeof message === 'string' ? message : fallback, key)
    .slice(0, reasonLengthMax)
    .replace(/[.\s]+$/, '');

/** What the client gets for a provider's answer with an error status. */
export function replyToError({ provider, key, keyCommand }: Target, { status, headers, body }: Reply): Reply {
  const error = errorIn(jsonIn(body));
  if (status === 401) {
    const problem = key === undefined ? 'wants a key' : 'does not accept its key';
    const reason = reasonIn(error, body, key) || 'no reason given';
    const message = `The provider "${provider.name}" ${problem} (${reason}). Run "${keyCommand}".`;
    const { reply } = new Refusal(401, 'provider_key_refused', message);
    return { ...reply, headers: { ...headers, ...reply.headers } };
  }
  const isOutOfQuota =
    status === 429 &&
    [error.code, error.type].some((code) => quotaCodes.includes(code)) &&
    !body.includes(minuteLimitMark);
  return { status, headers, body: key === undefined ? body : body.replaceAll(key, '[key]'), isOutOfQuota };
}

/** A provider's error, thrown on its way to the client. */
export class PassedError extends Error {
  readonly reply: Reply;

  constructor(reply: Reply) {
    super(`The provider has answered ${reply.status}.`);
    this.reply = reply;
  }
}

/** The error for an answer that failed although its status was 200. */
export function failedAnswer({ provider, key }: Target, failure: Fields): Refusal {
  const message = `The provider "${provider.name}" could not finish its answer: ${reasonIn(failure, 'no reason given', key)}.`;
  return new Refusal(502, typeof failure.code === 'string' ? failure.code : 'provider_failed', message);
}

/** Ends a stream so that libraries throw: `openai` does not for a `finish_reason` or for `response.failed`. */
export function errorEvent({ reply }: Refusal, isOfResponses: boolean): string {
  if (!isOfResponses) return `data: ${reply.body}\n\n`;
  const error = errorIn(jsonIn(reply.body));
  return `event: error\ndata: ${JSON.stringify({ ...error, type: 'error', sequence_number: 0, error })}\n\n`;
}
