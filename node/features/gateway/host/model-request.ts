import { type Fields, isNestedTooDeeply, isObject, nestedTooDeeply, objectsIn } from '../../../lib/json.ts';
import { Refusal } from './replies.ts';
import { estimateInput, type InputEstimate } from './token-estimate.ts';

/** What a request makes the provider add to its input. */
export interface UnseenInput {
  /** The ids or addresses of responses, items, files and prompts that the provider holds or fetches. */
  references: string[];
  /** Others may add to a conversation at any time, so its size is never known from an earlier call. */
  hasConversation: boolean;
  /** A tool that the provider runs itself, and the limit to the calls of such tools. */
  hostedTool: string | undefined;
  toolCallsMax: number | undefined;
  /** A tool or field with a cost that no table of prices has. */
  unpricedPart: string | undefined;
}

const clientTools = /^(?:function|custom|namespace|tool_search|clock|computer\w*|local_shell|apply_patch)$/;
/** Images and containers have fees of their own. */
const unpricedTools: readonly unknown[] = ['image_generation', 'code_interpreter', 'shell'];
/** The provider restores the content of these items from their ids. */
const restoredItems: readonly unknown[] = ['item_reference', 'reasoning', 'web_search_call', 'file_search_call'];

function isHosted({ type, environment }: Fields): boolean {
  if (type === 'shell') return isObject(environment) && environment.type !== 'local';
  return typeof type === 'string' && !clientTools.test(type);
}

function referencesIn(item: Fields): unknown[] {
  const { type = 'item_reference', id, role, encrypted_content: sealed, content, output } = item;
  const parts = objectsIn(content ?? output);
  const isRestored = restoredItems.includes(type) && !role && !sealed && parts.length === 0;
  const files = parts.filter((part) => part.type === 'input_file' || part.type === 'file');
  const fileIds = files.map((part) => (isObject(part.file) ? part.file.file_id : (part.file_id ?? part.file_url)));
  return [isRestored ? id : undefined, ...fileIds];
}

/** `fields` is the parsed body of a request. */
function unseenInputOf(fields: Fields, toolCallsMax: number | undefined): UnseenInput {
  const { previous_response_id: previous, prompt, conversation, models, plugins } = fields;
  const items = objectsIn(fields.input ?? fields.messages).flatMap(referencesIn);
  const stored = isObject(prompt) ? `${prompt.id}@${prompt.version}` : undefined;
  const hosted = objectsIn(fields.tools).filter(isHosted);
  const searchesOnce = isObject(fields.web_search_options) && hosted.length === 0;
  const unpriced = [
    ...hosted.map(({ type }) => type).filter((type) => unpricedTools.includes(type)),
    // OpenRouter's fallbacks to other models, and its search.
    Array.isArray(models) && models.length > 0 && 'models',
    objectsIn(plugins).some(({ id }) => id === 'web') && 'plugins',
  ];
  return {
    references: [previous, stored, ...items].filter((id) => typeof id === 'string'),
    hasConversation: Boolean(conversation),
    hostedTool: hosted[0]?.type as string | undefined,
    toolCallsMax: searchesOnce ? 1 : hosted.length > 0 ? toolCallsMax : 0,
    unpricedPart: unpriced.find((name) => typeof name === 'string'),
  };
}

export const modelPaths = ['/chat/completions', '/responses', '/embeddings'] as const;
export type ModelPath = (typeof modelPaths)[number];

export interface ModelRequest {
  path: ModelPath;
  model: string;
  body: string;
  /** The body that also asks for the usage of a stream, if the client has not. */
  bodyWithUsage: string | undefined;
  choices: number;
  /** The limit that the request sets to the output of each choice. */
  outputMax: number | undefined;
  /** The fields in which the request sets that limit. */
  limitFields: string[];
  /** The output that the request sets aside for reasoning. Providers refuse a limit that is not above it. */
  reasoningTokens: number;
  input: InputEstimate;
  unseen: UnseenInput;
  /** Estimates for rate limits; `inputTokens` is `input.likely`. */
  inputTokens: number;
  outputTokens: number;
  /** These two change the price. */
  serviceTier: string | undefined;
  wantsAudio: boolean;
}

/** For a request that sets no limit to its answer. */
const outputTokensDefault = 500;

export function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function fieldsIn(text: string): Fields | undefined {
  const value = jsonIn(text);
  return isObject(value) ? value : undefined;
}

export const countIn = (value: unknown): number | undefined =>
  Number.isInteger(value) && Number(value) >= 0 && Number(value) < 2 ** 32 ? Number(value) : undefined;

/** Numbers keep their text, since a seed may be one that JavaScript rounds. */
function keepNumbers(_key: string, value: unknown, context?: { source?: string }): unknown {
  return typeof value === 'number'
    ? (JSON as unknown as { rawJSON(text?: string): object }).rawJSON(context?.source)
    : value;
}

export const withFields = (body: string, fields: Fields): string =>
  Object.keys(fields).length === 0 ? body : JSON.stringify({ ...JSON.parse(body, keepNumbers), ...fields });

function withUsage(body: string, fields: Fields): string | undefined {
  const { stream, stream_options: options } = fields;
  if (stream !== true || (isObject(options) && options.include_usage === true)) return undefined;
  // Appending spares most streams a second parse of their body.
  if (options === undefined) return `${body.trimEnd().slice(0, -1)},"stream_options":{"include_usage":true}}`;
  return withFields(body, { stream_options: { ...(isObject(options) && options), include_usage: true } });
}

/** Throws `Refusal`. */
export function readRequest(path: ModelPath, body: string): ModelRequest {
  if (isNestedTooDeeply(body))
    throw new Refusal(400, 'invalid_body', `The body is ${nestedTooDeeply}. No provider was asked.`);
  const fields = fieldsIn(body);
  if (typeof fields?.model !== 'string' || fields.model.length > 256)
    throw new Refusal(400, 'invalid_body', 'The body is no JSON object with a "model". No provider was asked.');
  if (path === '/responses' && fields.background === true) {
    const message = `The model gateway cannot fetch a response later, so it refuses "background": true. No provider was asked. Leave the field out: a call may take 30 minutes.`;
    throw new Refusal(400, 'background_unsupported', message);
  }
  const names = path === '/responses' ? ['max_output_tokens'] : ['max_tokens', 'max_completion_tokens'];
  const limitFields = names.filter((name) => (fields[name] ?? null) !== null);
  // A provider may honour either field, and some take 0 or -1 for no limit.
  const highest = Math.max(...limitFields.map((name) => countIn(fields[name]) || Infinity));
  const outputMax = Number.isFinite(highest) ? highest : undefined;
  const { thinking, reasoning } = fields;
  const reasoningTokens =
    (isObject(thinking) && thinking.budget_tokens) || (isObject(reasoning) && reasoning.max_tokens);
  const input = estimateInput(fields, body.length);
  return {
    path,
    model: fields.model,
    body,
    bodyWithUsage: path === '/chat/completions' ? withUsage(body, fields) : undefined,
    choices: countIn(fields.n) || 1,
    outputMax,
    limitFields,
    reasoningTokens: countIn(reasoningTokens) ?? 0,
    input,
    unseen: unseenInputOf(fields, path === '/responses' ? countIn(fields.max_tool_calls) : undefined),
    inputTokens: input.likely,
    outputTokens: path === '/embeddings' ? 0 : (outputMax ?? outputTokensDefault),
    serviceTier: typeof fields.service_tier === 'string' ? fields.service_tier : undefined,
    wantsAudio: Array.isArray(fields.modalities) && fields.modalities.includes('audio'),
  };
}
