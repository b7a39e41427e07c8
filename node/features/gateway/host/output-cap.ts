import type { Fields } from '../../../lib/json.ts';
import { usualOutputMax } from '../../flows/model/model-call.ts';
import type { Provider } from '../schemas.ts';
import type { ModelRequest } from './model-request.ts';
import { listingOf } from './prices.ts';

/** What a provider's errors have shown about the caps of one model. */
interface Quirks {
  /** The model writes no more tokens than this. */
  ceiling?: number;
  /** Input and output together have no more tokens than this. Many servers refuse a cap that would pass it. */
  window?: number;
  /** The account has no room for a cap far above this. */
  lowered?: number;
  /** The cap goes into `max_completion_tokens` instead of `max_tokens`. */
  takesNewField?: boolean;
}

/** These count a cap against a rate limit or the credit, however short the answer is. */
const countingProviders = ['openai', 'azure', 'groq', 'cerebras', 'openrouter', 'aws'];
/** Of the others, DeepSeek, Ollama and many local servers ignore `max_completion_tokens`. */
const newFieldProviders = ['openai', 'azure', 'groq', 'cerebras', 'google', 'anthropic'];

/** The words before a model's limit in the errors of OpenAI, vLLM, Groq, Anthropic, DeepSeek, Gemini and Ollama. */
const statedLimit =
  /(?:at most|context (?:length|window) (?:is|of)|<=|less than or equal to|\d >|\[1,|\(inclusive\) to|maximum output tokens)\W{0,3}(\d{3,})/i;
const unknownField = /support|unrecognized|unknown|extra|both/i;
const aboutSize = /token|context|length/i;
const loweredMin = 2_000;
const quirksMax = 1_000;
/** An account's limits change, and a local server may load another model under the same name. */
const quirksLifeMs = 3_600_000;

/** The quirks of the models that this node has called, so that each costs a refused request only once. */
export class ModelQuirks {
  readonly #known = new Map<string, { quirks: Quirks; untilMs: number }>();

  get(model: string): Quirks {
    const known = this.#known.get(model);
    return known !== undefined && performance.now() < known.untilMs ? known.quirks : {};
  }

  set(model: string, quirks: Quirks): void {
    this.#known.set(model, { quirks, untilMs: performance.now() + quirksLifeMs });
    const [oldest = ''] = this.#known.keys();
    if (this.#known.size > quirksMax) this.#known.delete(oldest);
  }
}

/**
 * Keeps the output of one request within its reservation, and changes the request no more than that takes.
 *
 * Providers refuse a cap above the model's limit, and many count it against a rate limit or the credit. So no cap is
 * added where the reservation covers the model.
 */
export class OutputCap {
  /** In output tokens for each choice. Zero until `grant`. */
  reserved = 0;
  readonly #request: ModelRequest;
  readonly #memory: ModelQuirks;
  readonly #model: string;
  readonly #quirks: Quirks;
  readonly #isCounted: boolean;
  /** No cap goes below this. Twice the need, so that an answer is not cut and paid again and again. */
  #floor = loweredMin;
  /** The provider has refused the cap as more than the model can write after this input. */
  #isBeyondModel = false;
  #isCorrected = false;
  #hasSwitchedField = false;

  constructor(memory: ModelQuirks, provider: Provider, request: ModelRequest) {
    const { id = '', contextWindow } = listingOf(provider, request.model);
    this.#request = request;
    this.#memory = memory;
    this.#model = `${provider.url}${request.path} ${request.model}`;
    this.#isCounted = countingProviders.includes(id);
    this.#quirks = {
      ...(contextWindow !== undefined && { window: contextWindow }),
      takesNewField: newFieldProviders.includes(id),
      ...memory.get(this.#model),
    };
  }

  /** The most that the request can write without a cap. Undefined if that is not below the usual reservation. */
  get outputMax(): number | undefined {
    return this.#request.outputMax ?? (this.#modelMax < usualOutputMax ? this.#modelMax : undefined);
  }

  get #modelMax(): number {
    return Math.min(this.#quirks.ceiling ?? Infinity, this.#quirks.window ?? Infinity);
  }

  /** Undefined if the request's own limit, or that of the model, is within the reservation. */
  get tokens(): number | undefined {
    const { reserved } = this;
    const { window = Infinity, lowered = Infinity } = this.#quirks;
    const own = this.#request.outputMax;
    if (this.#isBeyondModel || reserved >= Math.min(own ?? Infinity, this.#modelMax)) return undefined;
    if (own !== undefined) return reserved;
    if (this.#isCounted && reserved === usualOutputMax) return undefined;
    return Math.min(reserved, Math.max(this.#floor, Math.min(lowered, window - this.#request.input.high)));
  }

  /** The fields to set in the request. */
  get fields(): Fields {
    const { path, limitFields, outputMax } = this.#request;
    const { tokens } = this;
    const limit = tokens ?? outputMax;
    if (limit === undefined) return {};
    const names = [...(tokens === undefined ? [] : limitFields)];
    if (path === '/responses') names.push('max_output_tokens');
    else if (!this.#quirks.takesNewField) names.push('max_tokens');
    else if (limitFields.length === 0) names.push('max_completion_tokens');
    const changed = tokens === undefined ? names.filter((name) => !limitFields.includes(name)) : names;
    return Object.fromEntries(changed.map((name) => [name, limit]));
  }

  /** `outputMin`: the least output with which the request can have a whole answer. */
  grant(reserved: number, outputMin: number): void {
    this.reserved = reserved;
    this.#floor = Math.max(loweredMin, 2 * outputMin);
  }

  /** Takes a provider's error. Returns true if the cap may be the cause, and the request is to be sent with other `fields`. */
  correct(status: number, message: string): boolean {
    const before = JSON.stringify(this.fields);
    if (before === '{}') return false;
    const quirks = this.#quirks;
    const { tokens } = this;
    const isInvalid = status === 400 || status === 422;
    const limit = isInvalid && aboutSize.test(message) ? statedLimit.exec(message)?.[1] : undefined;
    const isOfField = isInvalid && message.includes('max_completion_tokens') && unknownField.test(message);
    const isOfWindow = /context/i.test(message);
    if (limit !== undefined && tokens !== undefined && (isOfWindow || Number(limit) <= tokens)) {
      quirks[isOfWindow ? 'window' : 'ceiling'] = Number(limit);
      this.#isBeyondModel = true;
    } else if (isOfField && !this.#hasSwitchedField) {
      this.#hasSwitchedField = true;
      quirks.takesNewField = !quirks.takesNewField;
    } else if (tokens !== undefined && (isInvalid || [402, 413, 429].includes(status)) && aboutSize.test(message)) {
      // Without a cap the model might write more than is reserved. A lower one is safe: a cut answer is asked for again.
      quirks.lowered = Math.floor(tokens / 4);
    }
    const isChanged = JSON.stringify(this.fields) !== before;
    this.#isCorrected ||= isChanged;
    return isChanged;
  }

  /** The provider has answered, which proves that the corrections were right. */
  accept(): void {
    const { lowered = Infinity } = this.#quirks;
    const { tokens = 0 } = this;
    const isRaised = this.#request.outputMax === undefined && tokens > lowered;
    if (isRaised) this.#quirks.lowered = tokens;
    if (this.#isCorrected || isRaised) this.#memory.set(this.#model, this.#quirks);
  }

  /**
   * Whether the cap has ended an answer that stopped for its length. Far below the cap, a limit of the model has.
   * `outputTokens`: undefined if the provider tells no usage.
   */
  hasCut(outputTokens: number | undefined): boolean {
    const { tokens } = this;
    return tokens !== undefined && (outputTokens ?? tokens) >= tokens / 2;
  }
}
