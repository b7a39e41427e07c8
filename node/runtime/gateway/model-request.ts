import { type Fields, isObject } from '../../core/primitives/plain-json.ts';
import { Refusal } from './refusal.ts';
import { estimateInput, type InputEstimate } from './token-estimate.ts';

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
  input: InputEstimate;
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

function withUsage(body: string, fields: Fields): string | undefined {
  const { stream, stream_options: options } = fields;
  if (stream !== true || (isObject(options) && options.include_usage === true)) return undefined;
  // The text is kept if possible, since a seed may be a number that JavaScript rounds.
  if (options === undefined) return `${body.trimEnd().slice(0, -1)},"stream_options":{"include_usage":true}}`;
  return JSON.stringify({ ...fields, stream_options: { ...(isObject(options) && options), include_usage: true } });
}

/** Throws `Refusal`. */
export function readRequest(path: ModelPath, body: string): ModelRequest {
  const fields = fieldsIn(body);
  if (typeof fields?.model !== 'string' || fields.model.length > 256)
    throw new Refusal(400, 'invalid_body', 'The body is no JSON object with a "model". No provider was asked.');
  if (path === '/responses' && fields.background === true) {
    const message = `The model gateway cannot fetch a response later, so it refuses "background": true. No provider was asked. Leave the field out: a call may take 30 minutes.`;
    throw new Refusal(400, 'background_unsupported', message);
  }
  const outputMax = countIn(
    path === '/responses' ? fields.max_output_tokens : (fields.max_completion_tokens ?? fields.max_tokens),
  );
  const input = estimateInput(fields, body.length);
  return {
    path,
    model: fields.model,
    body,
    bodyWithUsage: path === '/chat/completions' ? withUsage(body, fields) : undefined,
    choices: countIn(fields.n) ?? 1,
    outputMax,
    input,
    inputTokens: input.likely,
    outputTokens: path === '/embeddings' ? 0 : (outputMax ?? outputTokensDefault),
    serviceTier: typeof fields.service_tier === 'string' ? fields.service_tier : undefined,
    wantsAudio: Array.isArray(fields.modalities) && fields.modalities.includes('audio'),
  };
}
