import { readFileSync } from 'node:fs';
import trading, { type Book } from '../../examples/trading/agent.ts';
import type { AgentContext, TaskContext } from '../../node/host/agent-api/agent.ts';

/** A row of the input: a task for the agent, unchanged. */
export interface Tick {
  symbol: string;
  price: number;
  date: string;
}

/** The expected figures of one symbol. */
export interface Expected {
  count: number;
  mean: number;
  variance: number;
  high: number;
  low: number;
  last: number;
  position: number;
}

const data = new URL('../data/', import.meta.resolve('vega-datasets'));

/** The rows of a file of the package vega-datasets, by column. Its files have no quoted fields. */
function readCsv(name: string): Record<string, string>[] {
  const [head = '', ...lines] = readFileSync(new URL(name, data), 'utf8').trim().split(/\r?\n/);
  const columns = head.split(',');
  return lines.map((line) => Object.fromEntries(line.split(',').map((cell, at) => [columns[at] ?? '', cell])));
}

/** Every row of both files: monthly prices of five symbols, and daily closes of the S&P 500, in file order. */
export function readTicks(): Tick[] {
  const stocks = readCsv('stocks.csv').map((row) => ({
    symbol: row['symbol'] ?? '',
    price: Number(row['price']),
    date: row['date'] ?? '',
  }));
  const index = readCsv('sp500-2000.csv').map((row) => ({
    symbol: 'SP500',
    price: Number(row['close']),
    date: row['date'] ?? '',
  }));
  return [...stocks, ...index];
}

const meanOf = (prices: readonly number[]): number => prices.reduce((sum, price) => sum + price, 0) / prices.length;

/** Two passes over all earlier prices: slow, and obviously what the definitions say. */
function varianceOf(prices: readonly number[]): number {
  if (prices.length < 2) return 0;
  const mean = meanOf(prices);
  return prices.reduce((sum, price) => sum + (price - mean) ** 2, 0) / (prices.length - 1);
}

/** One more share at a price above the last one and the previous mean; none at one deviation below that mean. */
function positionOf(prices: readonly number[]): number {
  let position = 0;
  for (let at = 1; at < prices.length; at++) {
    const before = prices.slice(0, at);
    const price = prices[at] ?? Number.NaN;
    const mean = meanOf(before);
    if (price < mean - Math.sqrt(varianceOf(before))) position = 0;
    else if (price > mean && price > (before.at(-1) ?? 0)) position += 1;
  }
  return position;
}

/** The expected figures of an agent for each symbol after these ticks. Shares no code with the agent. */
export function expectedStatistics(ticks: readonly Tick[]): Map<string, Expected> {
  const symbols = [...new Set(ticks.map(({ symbol }) => symbol))];
  return new Map(
    symbols.map((symbol) => {
      const prices = ticks.filter((tick) => tick.symbol === symbol).map(({ price }) => price);
      const expected = {
        count: prices.length,
        mean: meanOf(prices),
        variance: varianceOf(prices),
        high: Math.max(...prices),
        low: Math.min(...prices),
        last: prices.at(-1) ?? Number.NaN,
        position: positionOf(prices),
      };
      return [symbol, expected];
    }),
  );
}

/** Relative, so that a variance near 0 must be as exact as one in the thousands. */
const isClose = (a: number, b: number): boolean => Math.abs(a - b) <= 1e-9 * Math.max(Math.abs(a), Math.abs(b));

const isRecord = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

/** The differences between an agent's state and the expected one, one line each. */
export function differences(state: unknown, expected: ReadonlyMap<string, Expected>): string[] {
  if (!isRecord(state)) return [`the state is ${JSON.stringify(state)}, not a book of symbols`];
  const found: string[] = [];
  const symbols = Object.keys(state).sort().join(' ');
  const wanted = [...expected.keys()].sort().join(' ');
  if (symbols !== wanted) found.push(`symbols are ${symbols}, not ${wanted}`);
  for (const [symbol, want] of expected) {
    const have = state[symbol];
    if (!isRecord(have)) continue;
    for (const field of ['count', 'high', 'low', 'last', 'position'] as const) {
      if (have[field] !== want[field]) found.push(`${symbol} ${field} is ${have[field]}, not ${want[field]}`);
    }
    const mean = Number(have['mean']);
    const variance = want.count < 2 ? 0 : Number(have['squares']) / (want.count - 1);
    if (!isClose(mean, want.mean)) found.push(`${symbol} mean is ${mean}, not ${want.mean}`);
    if (!isClose(variance, want.variance)) found.push(`${symbol} variance is ${variance}, not ${want.variance}`);
  }
  return found;
}

/** The context for an agent that is called directly. */
export const taskContext = (told: AgentContext): TaskContext => ({
  ...told,
  taskId: 'task',
  signal: new AbortController().signal,
  progress() {},
  // The trading agent has no rows.
  store: {} as TaskContext['store'],
});

/** The final book of the trading agent, called with these ticks and without a cluster. */
export async function bookAfter(ticks: readonly Tick[]): Promise<Book> {
  const context = taskContext({ agent: 'local', type: 'trading', epoch: 0 });
  let book = await trading.init(context);
  for (const tick of ticks) book = (await trading.handle(book, tick, context)).state;
  return book;
}
