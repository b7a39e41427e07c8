import { type Static, type TObject, Type } from 'typebox';
import {
  described,
  flag,
  Id,
  list,
  mapOf,
  matching,
  number,
  omittable,
  optional,
  testOf,
  text,
  textUpTo,
  where,
  whole,
} from '../../kernel/schema.ts';
import {
  copiesOfCommandMax,
  gatewayAddressNames,
  modelsOfProviderMax,
  perMinuteMax,
  returnedMax,
  rowsOfBatchMax,
  secretBytesMax,
  secretNamePattern,
} from './settings.ts';

// The values in operations and log commands. Other files take only types from here, which keeps TypeBox out of the
// gateway's bundle.

export const VariableName = matching(secretNamePattern, '1 to 128 letters, digits and "_", not beginning with a digit');
export const ProviderName = matching(
  /^[a-z0-9][a-z0-9._-]{0,62}$/,
  '1 to 63 small letters, digits and "._-", beginning with a letter or digit',
);
export const Day = matching(/^\d{4}-\d\d-\d\d$/, 'a day, as 2026-01-31');

const Amount = Type.Number({ minimum: 0 });
const modelPattern = /^(?:[\w.:/@+-]{1,128}\*?|\*)$/;
/** Without a user, a query or a fragment: every reader sees the address, so it must have no key. */
const urlPattern = /^https?:\/\/(?:[\w.-]+|\[[\da-fA-F:.]+\])(?::\d{1,5})?(?:\/[\w.~%:+/-]*)?$/;

const Price = Type.Object(
  {
    input: Amount,
    output: Amount,
    cached: omittable(Amount),
    cacheWrite: omittable(Amount),
    audioInput: omittable(Amount),
    audioOutput: omittable(Amount),
  },
  { additionalProperties: false },
);
/** US dollars for a million tokens. Tokens of a kind without a price cost as much as other input or output. */
export type Price = Static<typeof Price>;

const arePrices = (prices: Record<string, Price>): boolean =>
  Object.keys(prices).length <= modelsOfProviderMax &&
  Object.entries(prices).every(
    ([model, price]) => modelPattern.test(model) && !Object.values(price).some((usd) => usd > 1e6),
  );

const Prices = where(
  mapOf(Price, 'US dollars for a million tokens, by patterns as in `models`; these override the table'),
  arePrices,
);

const namesOf = (description: string, isName: (name: string) => boolean) =>
  where(
    list(text(), description),
    (names) => names.length > 0 && names.length <= modelsOfProviderMax && names.every(isName),
  );

const Limit = where(
  Type.Integer({ minimum: 1, description: 'for the whole cluster' }),
  (limit) => limit <= perMinuteMax,
  `at most ${perMinuteMax}`,
);
const aboutModels = 'names, or beginnings with a `*`';
const aboutTypes = 'the types of agents that it serves';
const aboutPricesOf = 'the provider in the table of prices whose prices apply, such as `openai`';

export const Provider = Type.Object({
  name: ProviderName,
  url: where(
    text('the address before `/chat/completions`'),
    (url) => url.length <= 512 && urlPattern.test(url),
    'http or https, without a user or a query',
  ),
  secret: optional(described(VariableName, 'the name of its key')),
  models: optional(namesOf(`${aboutModels}; all others when omitted`, (model) => modelPattern.test(model))),
  types: optional(namesOf(`${aboutTypes}; all when omitted`, testOf(Id))),
  requestsPerMinute: optional(Limit),
  tokensPerMinute: optional(Limit),
  prices: optional(Prices),
  pricesOf: optional(where(text(`${aboutPricesOf}; by \`url\` when omitted`), testOf(ProviderName))),
});
/** A service that speaks OpenAI's interface. */
export type Provider = Static<typeof Provider>;

export const ProvidersAnswer = list(
  Type.Object({
    name: text(),
    url: text(),
    secret: optional(text('the name of its key')),
    models: list(text(), aboutModels),
    types: optional(list(text(), `${aboutTypes}; \`null\` for all`)),
    requestsPerMinute: optional(number()),
    tokensPerMinute: optional(number()),
    prices: Prices,
    pricesOf: optional(text(aboutPricesOf)),
  }),
);

export const secretName = { name: VariableName, agentType: optional(described(Id, 'only for this type of agents')) };
/** Without `agentType`, a secret is for all types. A secret for a type takes the place of the one for all. */
export type SecretName = Static<TObject<typeof secretName>>;

export const SecretKey = Type.Object({
  id: Id,
  /** Each node with the key, encrypted for that node's identity. */
  copies: Type.Array(Type.Tuple([textUpTo(128), textUpTo(128)]), { maxItems: copiesOfCommandMax }),
});
/**
 * A key that encrypts secrets.
 *
 * The log has one copy for each member, encrypted for the member's identity, so a log, a snapshot or a backup alone
 * reveals no value. The network key could not protect secrets: it is in the log after its first rotation, and a cluster
 * may have none.
 */
export type SecretKey = Static<typeof SecretKey> & {
  /** A former member has had the key, so it encrypts no new secret. */
  isRetired?: boolean | undefined;
};

export const SealedSecret = Type.Object({
  ...secretName,
  name: where(
    VariableName,
    (name) => !gatewayAddressNames.includes(name),
    'this variable is the address of the model gateway, and "conclave provider set" names a provider',
  ),
  /** The encrypted value, in base 64. */
  sealed: textUpTo(2 * secretBytesMax),
  key: SecretKey,
  /** The request named no agents. A secret that agents get already stays theirs. */
  isHeldBack: optional(flag()),
});
/** A secret as an entry node hands it to the leader. */
export type SealedSecret = Static<typeof SealedSecret>;

export const secretFacts = {
  ...secretName,
  changedMs: number(),
  /** A provider has or had the secret as its key, so no agent gets it. */
  isForProvider: flag(),
  /** The secret was put without naming agents, as a key is before its provider, so no agent gets it. */
  isHeldBack: optional(flag()),
};
/** All of a secret but its value, which only members can read. A backup has no more than this. */
export type SecretFacts = Static<TObject<typeof secretFacts>>;

export const SecretView = Type.Object({ ...secretFacts, isLost: flag('no member has its key') });
export type SecretView = Static<typeof SecretView>;

export const SecretsAnswer = list(
  Type.Object({
    name: text(),
    agentType: optional(text('the type of agents that it is for; `null` for all')),
    changedAt: text(),
    isForProvider: flag('a provider has or had it as its key, so no agent gets it'),
    variable: flag('agents get it as an environment variable'),
    isLost: flag('no node can read it, as after a restore: it has to be put again'),
  }),
);

export const UsageRow = Type.Object({
  /** In UTC. */
  day: Day,
  agentType: Id,
  /** Empty for the agents that share a thread, and for those beyond `agentsOfDayMax`. */
  agent: textUpTo(256),
  requests: Amount,
  inputTokens: Amount,
  outputTokens: Amount,
  /** The cost of the requests that had a price. */
  usd: Amount,
  /** The requests without a price; absent if there were none. */
  unpriced: omittable(Amount),
});
export type UsageRow = Static<typeof UsageRow>;

export const usageBatch = { node: Id, id: Id, rows: Type.Array(UsageRow, { maxItems: rowsOfBatchMax }) };
/** A node sends a batch until the log has it, and only then the next one. `id` is unique among the node's batches. */
export type UsageBatch = Static<TObject<typeof usageBatch>>;

export const UsageAnswer = list(
  Type.Object({
    day: text('in UTC'),
    agentType: text(),
    agent: optional(text('`null` for agents that share a thread, and for those beyond 200 of a day')),
    requests: number(),
    inputTokens: number(),
    outputTokens: number(),
    tokens: number(),
    usd: optional(number('`null` if a model had no price, so that the cost is unknown')),
    pricedUsd: omittable(number('if `usd` is `null`: the cost of the calls that had a price')),
    unpricedCalls: omittable(number('if `usd` is `null`: the calls without a price')),
  }),
);

const Share = Type.Object({ requests: whole(), tokens: whole() });
/** A part of a provider's limits. */
export type Share = Static<typeof Share>;

/** A share, with the log index of the command that has lent it. */
export const LentShare = Type.Object({ id: whole(), ...Share.properties });

export const borrowing = {
  provider: ProviderName,
  node: Id,
  /** The loans that the node uses no more, with what it has used of each. */
  returned: Type.Array(LentShare, { maxItems: returnedMax }),
  /** Tokens that calls have used beyond their estimates. */
  excessTokens: whole(),
  /** Less than `least` is of no use. `most` is at least `least`. */
  least: Share,
  most: Share,
};
/** What a node tells the leader about its loans, and asks of it. */
export type Borrowing = Static<TObject<typeof borrowing>>;
