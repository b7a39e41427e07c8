import { Type } from 'typebox';
import { number, orNull } from '../../../http/json/fields.ts';
import type { Usage } from '../../flows/model/usage.ts';

/** What calls of models have cost, by the prices at the time of each call. */
export const costFields = {
  usd: orNull(number(), '`null` if a model had no price, so that the cost is unknown'),
  priced_usd: Type.Optional(number('if `usd` is `null`: the cost of the calls that had a price')),
  unpriced_calls: Type.Optional(number('if `usd` is `null`: the calls without a price')),
};

export interface CostJson {
  usd: number | null;
  priced_usd?: number;
  unpriced_calls?: number;
}

export const costJson = ({ usd, unpriced }: Omit<Usage, 'tokens'>): CostJson =>
  unpriced === undefined ? { usd } : { usd: null, priced_usd: usd, unpriced_calls: unpriced };
