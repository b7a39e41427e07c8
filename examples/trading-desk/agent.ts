import { flow, type Run } from 'conclave/flow';
import OpenAI from 'openai';
import { marketAt, pricesBefore } from './market.ts';

interface Order {
  symbol: string;
  shares: number;
  price: number;
  reason: string;
}

const model = new OpenAI();
const usdPerOrder = 10_000;
/** A person has to approve orders that may lose more than this on a bad day. */
const lossUsdMax = 1_000;

/** With a limit to their answers, the calls of all analysts fit into the budget at once. */
const requestOf = (content: string) => ({
  model: 'gpt-5',
  max_completion_tokens: 8_000,
  messages: [{ role: 'user' as const, content }],
});

async function ask(run: Run, content: string): Promise<string> {
  const said = await run.step('model', ({ signal }) => model.chat.completions.create(requestOf(content), { signal }));
  return said.choices[0]?.message.content ?? '';
}

/** Buys what is above its mean of a year. The figures decide, and the model puts the reason into words. */
const analysis = flow(
  'analysis',
  async (run, { symbol, prices }: { symbol: string; prices: number[] }): Promise<Order> => {
    const price = prices.at(-1) ?? 0;
    const mean = prices.reduce((sum, each) => sum + each, 0) / prices.length;
    const reason = await ask(run, `Explain the trend of ${symbol}: now ${price}, mean ${mean.toFixed(2)}.`);
    return { symbol, price, reason, shares: price > mean ? Math.floor(usdPerOrder / price) : 0 };
  },
);

/** Historical value at risk: the loss that the index exceeded on one day in twenty. */
const risk = flow('risk', async (run, { orders, index }: { orders: Order[]; index: number[] }) => {
  const returns = index.slice(1).map((close, day) => close / (index[day] ?? close) - 1);
  const badDay = returns.sort((a, b) => a - b)[Math.floor(returns.length / 20)] ?? 0;
  const lossUsd = Math.round(-badDay * orders.reduce((sum, { shares, price }) => sum + shares * price, 0));
  return { lossUsd, opinion: await ask(run, `Assess the risk of losing ${lossUsd} USD on a bad day.`) };
});

export default flow(
  'trading',
  /** `at`: a time in the past, for a day that the files of prices have. */
  async (run, input: { at?: string } | null) => {
    const { day, isOpen } = marketAt(input?.at === undefined ? run.startedAt : new Date(input.at));
    if (!isOpen) return { day, market: 'closed' };

    const { stocks, index } = await run.step('prices', ({ signal }) => pricesBefore(day, signal));
    const advice = await Promise.all(
      Object.entries(stocks).map(([symbol, prices]) => run.call(analysis, { symbol, prices })),
    );
    const orders = advice.filter(({ shares }) => shares > 0);
    const { lossUsd, opinion } = await run.call(risk, { orders, index });

    const needsPerson = lossUsd > lossUsdMax;
    const { approved } = needsPerson
      ? await run.approval('Place these orders?', { orders, lossUsd, opinion, timeout: '30 min' })
      : { approved: true };
    const placed = approved ? orders.map(({ symbol, shares }) => ({ symbol, shares })) : [];
    for (const order of placed) {
      await run.step(`buy ${order.symbol}`, async ({ key, signal }) => {
        const request = { method: 'POST', headers: { 'idempotency-key': key }, body: JSON.stringify(order), signal };
        const { ok, status, headers } = await fetch(`${process.env.BROKER_URL}`, request);
        if (!ok) throw Object.assign(new Error(`the broker answered ${status}`), { status, headers });
      });
    }

    await run.stream('summary', async function* ({ signal }) {
      const request = { ...requestOf(`Sum up the day ${day}: ${JSON.stringify(placed)}`), stream: true as const };
      for await (const part of await model.chat.completions.create(request, { signal }))
        yield part.choices[0]?.delta.content ?? '';
    });
    return { day, market: 'open', lossUsd, placed };
  },
  {
    budget: { tokens: 50_000, onLimit: 'ask' },
    schedule: { cron: '30 9 * * MON-FRI', timeZone: 'America/New_York', input: null, missed: 'skip' },
  },
);
