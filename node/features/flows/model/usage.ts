/** What calls of models have cost. */
export interface Usage {
  tokens: number;
  /** The cost of the calls that had a price. */
  usd: number;
  /** The number of calls without a price, whose cost is unknown. Absent if there were none. */
  unpriced?: number;
}

export const noUsage: Usage = { tokens: 0, usd: 0 };

export function sumOf(a: Usage, b: Usage): Usage {
  const unpriced = (a.unpriced ?? 0) + (b.unpriced ?? 0);
  return { tokens: a.tokens + b.tokens, usd: a.usd + b.usd, ...(unpriced > 0 && { unpriced }) };
}
