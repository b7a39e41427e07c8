/** What calls of models have cost. */
export interface Usage {
  tokens: number;
  usd: number;
}

export const noUsage: Usage = { tokens: 0, usd: 0 };

export const sumOf = (a: Usage, b: Usage): Usage => ({ tokens: a.tokens + b.tokens, usd: a.usd + b.usd });
