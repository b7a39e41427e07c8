import { type Fields, isObject, objectsIn } from '../../../lib/json.ts';
import type { CallDemand, ModelCall, Verdict } from '../../flows/model/model-call.ts';
import { lostOutputOf } from '../../flows/model/model-call.ts';
import type { Provider } from '../schemas.ts';
import { countIn, type ModelRequest } from './model-request.ts';
import { type ModelQuirks, OutputCap } from './output-cap.ts';
import { listingOf, priceAdvice, tariffOf } from './prices.ts';
import { Refusal } from './replies.ts';

/** An upper bound in tokens for all the references that share this object. */
interface Size {
  tokens: number;
}

const referencesMax = 100_000;
const referenceLengthMax = 512;

/** The sizes of what providers have stored, as far as their latest answers have shown them to this node. */
export class StoredSizes {
  readonly #sizes = new Map<string, Size>();

  /** The most tokens that the provider adds to the request. Undefined if a part is unknown. */
  tokensOf({ unseen }: ModelRequest): number | undefined {
    const sizes = new Set(unseen.references.map((reference) => this.#sizes.get(reference)));
    if (unseen.hasConversation || sizes.has(undefined)) return undefined;
    return sizes.values().reduce((sum, size) => sum + (size?.tokens ?? 0), 0);
  }

  /** `answer`: a finished completion or response. */
  learn({ path, unseen }: ModelRequest, { id, usage, output: items }: Fields): void {
    const told = isObject(usage) ? usage : {};
    const input = countIn(told.input_tokens ?? told.prompt_tokens);
    const output = countIn(told.output_tokens) ?? 0;
    if (!input) return;
    const unknown = unseen.references.filter((reference) => !this.#sizes.has(reference));
    this.#add(unknown, { tokens: input });
    if (path !== '/responses') return;
    this.#add([id], { tokens: input + output });
    // The results of the provider's tools count as input.
    const itemIds = objectsIn(items).map((item) => item.id);
    this.#add(itemIds, { tokens: output + (unseen.hostedTool === undefined ? 0 : input) });
  }

  #add(references: unknown[], size: Size): void {
    for (const reference of references) {
      if (typeof reference === 'string' && reference.length <= referenceLengthMax) this.#sizes.set(reference, size);
    }
    for (const oldest of this.#sizes.keys()) {
      if (this.#sizes.size <= referencesMax) return;
      this.#sizes.delete(oldest);
    }
  }
}

export interface AdmissionInit {
  provider: Provider;
  request: ModelRequest;
  quirks: ModelQuirks;
  storedSizes: StoredSizes;
}

/** Asks the provider for the input tokens of the request. Undefined if the provider cannot count them. */
export type CountInput = () => Promise<number | undefined>;

/** OpenAI refuses a lower `max_output_tokens`. */
const responseTokensMin = 16;
/** For a model whose context window the table does not have. */
const contextWindowDefault = 1_000_000;
/** A high estimate of what one search, page or MCP call adds to the input. */
const toolResultTokens = 20_000;

export const budgetExceeded = (what: string): Refusal =>
  new Refusal(402, 'budget_exceeded', `${what} The run fails, or waits until a person allows more.`);

/** The right of one request of a step to be sent, with the cap that the run's budgets set to its output. */
export class Admission {
  /** Undefined without a budget. */
  demand: CallDemand | undefined;
  /** Undefined without a budget, and for embeddings. */
  readonly cap: OutputCap | undefined;
  /** Frees the reservation. Call it on every end of the request, after its cost was counted. */
  end = (): void => {};
  readonly #call: ModelCall;
  readonly #init: AdmissionInit;

  constructor(call: ModelCall, init: AdmissionInit) {
    const { quirks, provider, request } = init;
    this.#call = call;
    this.#init = init;
    this.cap = call.isBudgeted && request.path !== '/embeddings' ? new OutputCap(quirks, provider, request) : undefined;
  }

  /** The output tokens that count if the request is sent and its answer never comes. 0 without a budget. */
  get lostOutput(): number {
    return this.#init.request.choices * lostOutputOf(this.cap?.reserved ?? 0);
  }

  /** Resolves when the request may be sent. Throws `Refusal`, or the reason of the signal. */
  async wait(signal: AbortSignal, countInput: CountInput): Promise<void> {
    if (this.#call.isBudgeted) this.demand = await this.#demand(countInput);
    const { promise, resolve, reject } = Promise.withResolvers<Verdict>();
    signal.throwIfAborted();
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    this.end = this.#call.admit(this.demand, resolve);
    const verdict = await promise;
    if (verdict.refusal !== undefined) throw this.#refusalOf(verdict.refusal);
    this.cap?.grant(verdict.outputMax ?? 0, verdict.outputMin ?? 0);
  }

  async #demand(countInput: CountInput): Promise<CallDemand> {
    const { provider, request, storedSizes } = this.#init;
    const { path, input, choices, reasoningTokens, unseen } = request;
    const { toolCallsMax: toolCalls } = unseen;
    if (toolCalls === undefined) {
      const message = `The run has a budget, and the provider could call its tool "${unseen.hostedTool}" any number of times. No provider was asked. Set "max_tool_calls" of the Responses API, or leave the tool out.`;
      throw new Refusal(400, 'tool_calls_unlimited', message);
    }
    const stored = storedSizes.tokensOf(request) ?? this.#storedWithin(await countInput());
    // The model reads the input again after each call of a tool.
    const tokens = (input.high + stored) * (1 + toolCalls) + toolCalls * toolResultTokens;
    const tariff = tariffOf(provider, { ...request, input: { ...input, high: tokens } });
    const isUnpriced = tariff === undefined || unseen.unpricedPart !== undefined;
    return {
      input: { tokens, usd: tariff?.inputUsdMax ?? 0, ...(isUnpriced && { unpriced: 1 }) },
      ...(tokens > input.high && { unseenTokens: tokens - input.high }),
      perToken: { tokens: choices, usd: choices * (tariff?.outputTokenUsdMax ?? 0) },
      outputMin: Math.max(path === '/responses' ? responseTokensMin : 1, reasoningTokens + 1),
      outputMax: this.cap === undefined ? 0 : this.cap.outputMax,
    };
  }

  /** The stored part of an input of `counted` tokens, or of one that fills the context window. */
  #storedWithin(counted: number | undefined): number {
    const { provider, request } = this.#init;
    const tokens = counted ?? listingOf(provider, request.model).contextWindow ?? contextWindowDefault;
    return Math.max(0, tokens - request.input.high);
  }

  #refusalOf(reason: NonNullable<Verdict['refusal']>): Refusal {
    if (reason === 'spent') return budgetExceeded('The budget has no room for this call. No provider was asked.');
    if (reason === 'stopped')
      return new Refusal(
        503,
        'step_stopped',
        'The step has ended, or its agent has moved. No provider was asked.',
        1_000,
      );
    const { provider, request } = this.#init;
    const { unpricedPart } = request.unseen;
    const advice =
      unpricedPart === undefined
        ? priceAdvice(provider, request.model)
        : `The cost of "${unpricedPart}" is unknown. Leave it out of the request, or give the run a budget in tokens.`;
    return new Refusal(400, 'price_unknown', `The run has a budget in dollars. No provider was asked. ${advice}`);
  }
}
