import type { Failure } from '../../node/features/flows/model/executor-protocol.ts';

const firstPauseMs = 500;
const pauseMsMax = 60_000;
const retryAfterMsMax = 86_400_000;
/** Beyond this many tries, a busy service counts as a failure. */
export const freeTriesMax = 100;
const traceLinesMax = 6;

type Fields = Record<string, unknown>;

/** Code may throw anything. */
export function failureOf(thrown: unknown): Failure {
  try {
    const { name, message, cause, code } = Object(thrown) as Fields;
    const coded = (typeof code === 'string' || Number.isSafeInteger(code)) && { code: code as string | number };
    if (typeof message !== 'string') return { name: 'Error', message: String(thrown), ...coded };
    // `fetch` says only "fetch failed".
    const { message: why } = Object(cause) as Fields;
    const isHidden = typeof why === 'string' && !message.includes(why);
    return {
      name: typeof name === 'string' ? name : 'Error',
      message: isHidden ? `${message}: ${why}` : message,
      ...coded,
    };
  } catch {
    return { name: 'Error', message: 'It threw something that cannot be shown as text.' };
  }
}

/** The top of a stack trace. The frames of Node and of `executorUrl` are left out, since they hide the author's. */
export function traceOf(thrown: unknown, executorUrl: string): string {
  const { stack } = Object(thrown) as Fields;
  if (typeof stack !== 'string') return failureOf(thrown).message;
  const isForeign = (line: string) => /^\s+at /.test(line) && (/[ (]node:/.test(line) || line.includes(executorUrl));
  return stack
    .split('\n')
    .filter((line) => !isForeign(line))
    .slice(0, traceLinesMax)
    .join('\n');
}

/** An error, and those that the usual libraries have wrapped in it. */
function layersOf(thrown: unknown): Fields[] {
  const layers: Fields[] = [];
  for (let error = Object(thrown) as Fields; layers.length < 4;) {
    layers.push(error);
    error = Object(error.lastError ?? error.response ?? error.cause) as Fields;
  }
  return layers;
}

/** The HTTP answer in an error. */
function answerIn(thrown: unknown): { status: number; headers: unknown } | undefined {
  for (const error of layersOf(thrown)) {
    const status = error.status ?? error.statusCode;
    if (typeof status === 'number') return { status, headers: error.headers ?? error.responseHeaders };
  }
  return undefined;
}

function retryAfterMs(headers: unknown, nowMs: number): number | undefined {
  const all = Object(headers) as Fields & { get?(name: string): unknown };
  const header = (name: string): string =>
    String((typeof all.get === 'function' ? all.get(name) : all[name]) ?? '').trim();
  const [exact, after] = [header('retry-after-ms'), header('retry-after')];
  const ms = exact ? Number(exact) : /^[\d.]+$/.test(after) ? Number(after) * 1_000 : Date.parse(after) - nowMs;
  return Number.isNaN(ms) ? undefined : Math.round(Math.min(retryAfterMsMax, Math.max(0, ms)));
}

/** When a step that has thrown is tried again, and whether this try counts against its retries; undefined for never. */
export function nextTry(
  thrown: unknown,
  { tries, failures, retries, nowMs }: { tries: number; failures: number; retries: number; nowMs: number },
): { afterMs: number; counts: boolean } | undefined {
  const { status = 0, headers } = answerIn(thrown) ?? {};
  const pauseMs = (count: number): number => Math.min(pauseMsMax, firstPauseMs * 2 ** count);
  if ((Object(thrown) as Fields).retry === false) return undefined;
  const askedMs = retryAfterMs(headers, nowMs);
  // No waiting gives an account credit. A provider that uses this code for a rate limit names a time.
  if (askedMs === undefined && layersOf(thrown).some(({ code }) => code === 'insufficient_quota')) return undefined;
  const isBusy = status === 429 || status === 503 || status === 529;
  if (isBusy && tries < freeTriesMax) return { afterMs: askedMs ?? pauseMs(tries - 1), counts: false };
  const isRefused = !isBusy && status >= 400 && status < 500 && status !== 408;
  // Written so that `retries: NaN`, as from an unset variable, allows no retry and not endless ones.
  return !isRefused && failures < retries ? { afterMs: pauseMs(failures), counts: true } : undefined;
}
