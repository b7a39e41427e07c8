import { type Fields, isObject, objectsIn } from '../../../lib/json.ts';
import { countIn, type ModelRequest } from './model-request.ts';
import { tokensIn } from './token-estimate.ts';

/** What a provider charges for. */
export interface Tokens {
  input: number;
  output: number;
  /** Parts of `input`. */
  cached?: number | undefined;
  cacheWrite?: number | undefined;
  inputAudio?: number | undefined;
  /** Parts of `output`. */
  outputAudio?: number | undefined;
  reasoning?: number | undefined;
  /** Calls of the provider's own tools. */
  webSearches?: number | undefined;
  fileSearches?: number | undefined;
  /** The tier that served the request, which may differ from the one that was asked for. */
  serviceTier?: string | undefined;
  /** The model that answered. A deployment or a router has another name. */
  model?: string | undefined;
  /** The cost that the provider reports, in a unit of its own. */
  credits?: number | undefined;
  /** The provider has run a tool whose fee no table of prices has. */
  hasUnpricedTool?: boolean;
}

/** OpenRouter's, DeepSeek's, Z.ai's and vLLM's words for an answer that the provider could not finish. */
const failedFinishes: readonly unknown[] = ['error', 'insufficient_system_resource', 'network_error', 'abort'];
/** An `incomplete` response has reached a limit of the request, and another attempt would reach it too. */
const failedStatuses: readonly unknown[] = ['failed', 'cancelled', 'queued', 'in_progress'];

const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : {});

/** Some proxies fill a usage that they do not know with zeros. */
export const hasUsage = ({ usage }: Fields): boolean =>
  Object.values(fieldsOf(usage)).some((count) => (countIn(count) ?? 0) > 0);

/** With the customer's own key for the model, OpenRouter's `cost` is only its fee. */
function creditsIn({ cost, is_byok: hasOwnKey, cost_details: details }: Fields): number | undefined {
  const upstream = hasOwnKey === true ? fieldsOf(details).upstream_inference_cost : 0;
  const credits = typeof cost === 'number' && typeof upstream === 'number' ? cost + upstream : NaN;
  return Number.isFinite(credits) && credits >= 0 ? credits : undefined;
}

/** `answer`: a completion, its chunk with the usage, or a response. `written`: the characters that the model wrote. */
export function tokensOf(answer: Fields, request: ModelRequest, written: () => number): Tokens {
  const usage = hasUsage(answer) ? fieldsOf(answer.usage) : {};
  const ofInput = fieldsOf(usage.prompt_tokens_details ?? usage.input_tokens_details);
  const ofOutput = fieldsOf(usage.completion_tokens_details ?? usage.output_tokens_details);
  const input = countIn(usage.prompt_tokens ?? usage.input_tokens) ?? request.inputTokens;
  const output = countIn(usage.completion_tokens ?? usage.output_tokens);
  const total = countIn(usage.total_tokens);
  const isEstimated = output === undefined && total === undefined && request.path !== '/embeddings';
  const callsOf = (tool: string): number => objectsIn(answer.output).filter(({ type }) => type === tool).length;
  return {
    input,
    // Some providers count the tokens of reasoning only in the total.
    output: isEstimated ? tokensIn(written()) : Math.max(output ?? 0, (total ?? 0) - input),
    cached: countIn(
      ofInput.cached_tokens || usage.prompt_cache_hit_tokens || usage.cached_tokens || usage.cache_read_input_tokens,
    ),
    cacheWrite: countIn(ofInput.cache_write_tokens ?? usage.cache_creation_input_tokens),
    inputAudio: countIn(ofInput.audio_tokens),
    outputAudio: countIn(ofOutput.audio_tokens),
    reasoning: countIn(ofOutput.reasoning_tokens),
    webSearches: callsOf('web_search_call'),
    fileSearches: callsOf('file_search_call'),
    serviceTier: typeof answer.service_tier === 'string' ? answer.service_tier : undefined,
    model: typeof answer.model === 'string' && answer.model.length <= 256 ? answer.model : undefined,
    credits: creditsIn(usage),
    hasUnpricedTool: callsOf('image_generation_call') + callsOf('code_interpreter_call') > 0,
  };
}

/** The `error` object of a body or an event, as libraries find it. Gemini wraps the body in a list. */
export function errorIn(body: unknown): Fields {
  const fields = fieldsOf(Array.isArray(body) ? body[0] : body);
  return isObject(fields.error)
    ? fields.error
    : { ...fields, message: fields.message ?? fields.error ?? fields.detail };
}

/** The error in something that came with the status 200: a completion, a chunk, or a response that has ended. */
export function failureIn(answer: Fields): Fields | undefined {
  if (answer.error) return errorIn(answer);
  if (failedStatuses.includes(answer.status)) return { message: `the status of its response is "${answer.status}"` };
  const choice = objectsIn(answer.choices).find((one) => one.error || failedFinishes.includes(one.finish_reason));
  if (choice === undefined) return undefined;
  return choice.error ? errorIn(choice) : { message: `its finish_reason is "${choice.finish_reason}"` };
}

/** Whether a completion, a chunk or a response has stopped at a limit of its output. */
export const isTruncated = (answer: Fields): boolean =>
  fieldsOf(answer.incomplete_details).reason === 'max_output_tokens' ||
  objectsIn(answer.choices).some(({ finish_reason: reason }) => reason === 'length');
