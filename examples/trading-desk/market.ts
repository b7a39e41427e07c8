const newYork = new Intl.DateTimeFormat('en-US', {
  timeZone: 'America/New_York',
  hourCycle: 'h23',
  weekday: 'short',
  year: 'numeric',
  month: '2-digit',
  day: '2-digit',
  hour: '2-digit',
  minute: '2-digit',
});

/** The day in New York, and whether its exchange is within its regular hours. Holidays are not known here. */
export function marketAt(time: Date): { day: string; isOpen: boolean } {
  const part = Object.fromEntries(newYork.formatToParts(time).map(({ type, value }) => [type, value]));
  const clock = `${part.hour}:${part.minute}`;
  const isOpen = part.weekday !== 'Sat' && part.weekday !== 'Sun' && clock >= '09:30' && clock < '16:00';
  return { day: `${part.year}-${part.month}-${part.day}`, isOpen };
}

export interface Prices {
  /** The last 12 monthly prices of each symbol, from the oldest. */
  stocks: Record<string, number[]>;
  /** The last 251 daily closes of the S&P 500. */
  index: number[];
}

/** The rows of a CSV file without quoted fields. */
async function rowsOf(file: string, signal: AbortSignal): Promise<Record<string, string>[]> {
  const answer = await fetch(`${process.env.PRICES_URL}/${file}`, { signal });
  if (!answer.ok)
    throw Object.assign(new Error(`${file} was answered with ${answer.status}`), { status: answer.status });
  const [columns = [], ...rows] = (await answer.text())
    .trim()
    .split(/\r?\n/)
    .map((line) => line.split(','));
  return rows.map((cells) => Object.fromEntries(cells.map((cell, at) => [columns[at], cell])));
}

/** What was known before a day. */
export async function pricesBefore(day: string, signal: AbortSignal): Promise<Prices> {
  const [monthly, daily] = await Promise.all([rowsOf('stocks.csv', signal), rowsOf('sp500-2000.csv', signal)]);
  const stocks: Prices['stocks'] = {};
  for (const { symbol = '', date, price } of monthly) {
    if (Date.parse(`${date} UTC`) < Date.parse(day))
      stocks[symbol] = [...(stocks[symbol] ?? []), Number(price)].slice(-12);
  }
  const index = daily.filter(({ date = '' }) => date < day).map(({ close }) => Number(close));
  return { stocks, index: index.slice(-251) };
}
