import type { Provider } from '../../core/model/gateway/provider.ts';
import { isObject } from '../../core/primitives/plain-json.ts';
import { lostOutputOf } from '../../flows/model/demand.ts';
import type { CallDemand, ModelCall, Verdict } from '../../flows/model/model-call.ts';
import { errorIn } from './answers.ts';
import { jsonIn, type ModelRequest } from './model-request.ts';
import { priceAdvice, tariffOf } from './prices.ts';
import { Refusal } from './refusal.ts';

const chatFields = ['max_tokens', 'max_completion_tokens'] as const;
/** OpenAI refuses a lower `max_output_tokens`. */
const responseTokensMin = 16;
/** How providers say that a model cannot write as much as the cap allows. */
const tooLarge = /too (?:large|long|high)|at most|less than|exceed|maximum|range|<=/i;
const aboutOutput = /max\w*_tokens|output_?tokens|context/i;

export const budgetExceeded = (what: string): Refusal =>
  new Refusal(402, 'budget_exceeded', `${what} The run fails, or waits until a person allows more.`);

function demandOf(provider: Provider, request: ModelRequest): CallDemand {
  const { path, input, choices, outputMax } = request;
  const tariff = tariffOf(provider, request);
  return {
    input: { tokens: input.high, usd: tariff?.inputUsdMax ?? 0, ...(tariff === undefined && { unpriced: 1 }) },
    perToken: { tokens: choices, usd: choices * (tariff?.outputTokenUsdMax ?? 0) },
    outputMin: path === '/responses' ? responseTokensMin : 1,
    outputMax: path === '/embeddings' ? 0 : outputMax,
  };
}

/** Numbers keep their text, since a seed may be one that JavaScript rounds. */
function keepNumbers(_key: string, value: unknown, context?: { source?: string }): unknown {
  return typeof value === 'number'
    ? (JSON as unknown as { rawJSON(text?: string): object }).rawJSON(context?.source)
    : value;
}

/** The right of one request of a step to be sent, with the cap that the run's budgets set to its output. */
export class Admission {
  readonly #provider: Provider;
  readonly #request: ModelRequest;
  /** Undefined without a budget. */
  readonly demand: CallDemand | undefined;
  /** In output tokens for each choice. Undefined if the request's own limit, or that of the model, is within the budgets. */
  cap: number | undefined;
  /** The output tokens that count if the request is sent and its answer never comes. 0 without a budget. */
  lostOutput = 0;
  /** Frees the reservation. Call it on every end of the request, after its cost was counted. */
  end = (): void => {};
  readonly #call: ModelCall;
  /** The field for a chat request without a limit. OpenAI's newer models refuse the one that all other servers know. */
  #chatField: (typeof chatFields)[number];

  constructor(call: ModelCall, provider: Provider, request: ModelRequest) {
    this.#call = call;
    this.#provider = provider;
    this.#request = request;
    this.demand = call.isBudgeted ? demandOf(provider, request) : undefined;
    this.#chatField = chatFields[provider.url.startsWith('https://api.openai.com/') ? 1 : 0];
  }

  /** Resolves when the request may be sent. Throws `Refusal`, or the reason of the signal. */
  async wait(signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<Verdict>();
    signal.throwIfAborted();
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    this.end = this.#call.admit(this.demand, resolve);
    const { refusal, outputMax } = await promise;
    if (refusal !== undefined) throw this.#refusalOf(refusal);
    if (outputMax !== this.demand?.outputMax) this.cap = outputMax;
    this.lostOutput = this.#request.choices * lostOutputOf(outputMax ?? 0);
  }

  withCap(body: string): string {
    if (this.cap === undefined) return body;
    const fields: unknown = JSON.parse(body, keepNumbers);
    if (!isObject(fields)) return body;
    const isChat = this.#request.path === '/chat/completions';
    const given = isChat ? chatFields.filter((name) => (fields[name] ?? null) !== null) : ['max_output_tokens'];
    const names = given.length > 0 ? given : [this.#chatField];
    return JSON.stringify({ ...fields, ...Object.fromEntries(names.map((name) => [name, this.cap])) });
  }

  /** Takes the provider's error for an invalid request. Returns true if the cap was the cause, and is now corrected. */
  correctCap(errorBody: string): boolean {
    if (this.cap === undefined) return false;
    const message = String(errorIn(jsonIn(errorBody)).message ?? errorBody);
    if (tooLarge.test(message) && aboutOutput.test(message)) this.cap = undefined;
    else if (this.#chatField === chatFields[0] && message.includes(chatFields[1])) this.#chatField = chatFields[1];
    else return false;
    return true;
  }

  /**
   * Whether the cap has ended an answer that stopped for its length. Far below the cap, a limit of the model has.
   * `outputTokens`: undefined if the provider tells no usage.
   */
  hasCut(outputTokens: number | undefined): boolean {
    return this.cap !== undefined && (outputTokens ?? this.cap) >= this.cap / 2;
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
    const advice = priceAdvice(this.#provider, this.#request.model);
    return new Refusal(400, 'price_unknown', `The run has a budget in dollars. No provider was asked. ${advice}`);
  }
}
