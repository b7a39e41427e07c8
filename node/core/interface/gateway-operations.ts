import { returnedMax } from '../model/gateway/allowance.ts';
import { type Borrowing, covers, type Share } from '../model/gateway/loans.ts';
import {
  gatewayAddressNames,
  modelPattern,
  modelsOfProviderMax,
  type Provider,
  perMinuteMax,
  providerNamePattern,
} from '../model/gateway/provider.ts';
import {
  copiesOfCommandMax,
  type SealedSecret,
  type SecretKey,
  type SecretName,
  type SecretView,
  secretBytesMax,
  secretNamePattern,
} from '../model/gateway/secret.ts';
import { dayPattern, rowsOfBatchMax, type UsageBatch, type UsageRow } from '../model/gateway/usage-ledger.ts';
import { type Fields, isListOf, isObject, isWhole } from '../primitives/plain-json.ts';
import type { Consistency } from './consistency.ts';
import { type Check, checkConsistency, isId, isIndex, isText } from './operation-check.ts';

export type GatewayOperation =
  | { type: 'secrets'; consistency?: Consistency }
  | { type: 'putSecret'; secret: SealedSecret }
  | ({ type: 'deleteSecret' } & SecretName)
  | { type: 'providers'; consistency?: Consistency }
  | { type: 'setProvider'; provider: Provider }
  | { type: 'deleteProvider'; name: string }
  /** `from`: the first day. */
  | { type: 'usage'; from: string; agentType?: string | undefined; consistency?: Consistency }
  /** Between nodes: a member that has a key of secrets gives it to members that lack it. */
  | { type: 'shareSecretKey'; key: SecretKey }
  /** Between nodes. */
  | ({ type: 'reportUsage' } & UsageBatch)
  /** Between nodes. */
  | ({ type: 'borrow' } & Borrowing);

export interface GatewayResults {
  secrets: SecretView[];
  putSecret: SecretView[];
  deleteSecret: SecretView[];
  providers: Provider[];
  setProvider: Provider[];
  deleteProvider: Provider[];
  usage: UsageRow[];
  shareSecretKey: Record<string, never>;
  reportUsage: Record<string, never>;
  /** `waitMs`: without a loan, the time after which there may be one. */
  borrow: { loan?: (Share & { id: number }) | undefined; waitMs: number };
}

const matches = (pattern: RegExp, value: unknown): boolean => typeof value === 'string' && pattern.test(value);
const isModel = (value: unknown): boolean => matches(modelPattern, value);
const isAmount = (value: unknown): boolean => Number.isFinite(value) && Number(value) >= 0;
const isShare = (value: unknown): value is Share & Fields =>
  isObject(value) && isIndex(value.requests) && isIndex(value.tokens);
/** Without a user, a query or a fragment: every reader sees the address, so it must have no key. */
const urlPattern = /^https?:\/\/(?:[\w.-]+|\[[\da-fA-F:.]+\])(?::\d{1,5})?(?:\/[\w.~%:+/-]*)?$/;

function isPrice([model, price]: [string, unknown]): boolean {
  if (!isModel(model) || !isObject(price)) return false;
  const { input, output, cached = 0, cacheWrite = 0, audioInput = 0, audioOutput = 0 } = price;
  return [input, output, cached, cacheWrite, audioInput, audioOutput].every(
    (usd) => isAmount(usd) && Number(usd) <= 1e6,
  );
}

export const checkProvider: Check = ({ provider }) => {
  if (!isObject(provider) || !matches(providerNamePattern, provider.name)) return 'name';
  const { url, secret = 'none', models = ['*'], requestsPerMinute = 1, tokensPerMinute = 1, prices = {} } = provider;
  if (!isText(url, 512) || !matches(urlPattern, url)) return 'url: http or https, without a user or a query';
  if (!matches(secretNamePattern, secret)) return 'secret';
  if (!isListOf(models, modelsOfProviderMax, isModel) || (models as string[]).length === 0) return 'models';
  const { types = ['any'], pricesOf = 'any' } = provider;
  if (!isListOf(types, modelsOfProviderMax, isId) || (types as string[]).length === 0) return 'types';
  if (!matches(providerNamePattern, pricesOf)) return 'prices_of';
  if (![requestsPerMinute, tokensPerMinute].every((limit) => isWhole(limit, 1, perMinuteMax))) return 'limit';
  const listed = isObject(prices) ? Object.entries(prices) : undefined;
  return listed?.every(isPrice) && listed.length <= modelsOfProviderMax ? undefined : 'prices';
};

export const checkSecretName: Check = ({ name, agentType = 'any' }) =>
  matches(secretNamePattern, name) && isId(agentType) ? undefined : 'name or type';

const isCopy = (copy: unknown): boolean => isListOf(copy, 2, (part) => isText(part, 128)) && (copy as []).length > 1;

const checkKey: Check = ({ key }) =>
  isObject(key) && isId(key.id) && isListOf(key.copies, copiesOfCommandMax, isCopy) ? undefined : 'key';

export const isUsageRow = (row: unknown): boolean =>
  isObject(row) &&
  matches(dayPattern, row.day) &&
  isId(row.agentType) &&
  isText(row.agent, 256) &&
  [row.requests, row.inputTokens, row.outputTokens, row.usd, row.unpriced ?? 0].every(isAmount);

export const gatewayChecks: Record<GatewayOperation['type'], Check> = {
  secrets: checkConsistency,
  putSecret({ secret }) {
    if (!isObject(secret) || !isText(secret.sealed, 2 * secretBytesMax)) return 'secret';
    if (gatewayAddressNames.includes(secret.name as string))
      return 'name: this variable is the address of the model gateway, and "conclave provider set" names a provider';
    return checkSecretName(secret) ?? checkKey(secret);
  },
  deleteSecret: checkSecretName,
  providers: checkConsistency,
  setProvider: checkProvider,
  deleteProvider: ({ name }) => (matches(providerNamePattern, name) ? undefined : 'name'),
  usage: (f) => (matches(dayPattern, f.from) && isId(f.agentType ?? 'any') ? checkConsistency(f) : 'day or type'),
  shareSecretKey: checkKey,
  reportUsage: ({ node, id, rows }) =>
    isId(node) && isId(id) && isListOf(rows, rowsOfBatchMax, isUsageRow) ? undefined : 'batch',
  borrow({ provider, node, returned, excessTokens, least, most }) {
    if (!matches(providerNamePattern, provider) || !isId(node)) return 'provider or node';
    const areReturned = isListOf(returned, returnedMax, (loan) => isShare(loan) && isIndex(loan.id));
    const isWanted = isShare(least) && isShare(most) && covers(most, least);
    return areReturned && isWanted && isIndex(excessTokens) ? undefined : 'share';
  },
};
