import { Type } from 'typebox';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type ConclaveError, defineError, defineErrors, errors } from '../../kernel/model/errors.ts';
import { clusterEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation, defineRecords } from '../../kernel/operation.ts';
import { described, Id, list, number, optional } from '../../kernel/schema.ts';
import { accepted, erasing, refuse, rejected, unreported } from '../../kernel/state/applied.ts';
import { homeOf } from '../sites/state.ts';
import { covers, type LendCommand, Lender, limitsOf, noShare } from './loans.ts';
import {
  borrowing,
  Day,
  LentShare,
  Provider,
  ProviderName,
  ProvidersAnswer,
  SealedSecret,
  SecretKey,
  type SecretName,
  SecretsAnswer,
  SecretView,
  secretFacts,
  secretName,
  UsageAnswer,
  type UsageBatch,
  UsageRow,
  usageBatch,
} from './schemas.ts';
import { defaultProvider, providersMax, secretsMax } from './settings.ts';
import {
  deleteCommand,
  GatewayState,
  gatewayOf,
  isKeyless,
  isSameSecret,
  keepsSecrets,
  secretViews,
  whyAgentWaits,
} from './state.ts';

const gatewayErrors = defineErrors({
  secretUnknown: defineError<{ name: string; type: string | null }>(
    404,
    'there is no such secret',
    (d) =>
      `There is no secret ${d.name} for ${d.type === null ? 'all types' : `the type "${d.type}"`}. Nothing was changed. ` +
      '"conclave secret list" lists the secrets.',
  ),
  providerUnknown: defineError<{ name: string }>(
    404,
    'there is no such provider',
    (d) => `There is no provider "${d.name}". Nothing was changed. "conclave provider list" lists the providers.`,
  ),
});

const secrets = list(SecretView);
const providers = list(Provider);
const nothing = Type.Object({});

export const secretsRoute = {
  url: '/api/v1/secrets/:name',
  role: 'admin',
  answer: SecretsAnswer,
  listedAs: 'secrets',
  names: { agentType: 'type', isForProvider: 'provider_key', isLost: 'lost' },
} as const;
export const providersRoute = {
  url: '/api/v1/providers/:name',
  answer: ProvidersAnswer,
  listedAs: 'providers',
} as const;

const operations = {
  secrets: defineOperation({
    kind: 'query',
    input: {},
    output: secrets,
    route: {
      ...secretsRoute,
      method: 'GET',
      url: '/api/v1/secrets',
      summary: 'Lists the secrets, without their values',
      defaults: { consistency: 'leader' },
    },
  }),
  putSecret: defineOperation({ kind: 'command', input: { secret: SealedSecret }, output: secrets, isSalted: true }),
  deleteSecret: defineOperation({
    kind: 'command',
    input: secretName,
    output: secrets,
    route: {
      ...secretsRoute,
      method: 'DELETE',
      summary: 'Deletes a secret',
      query: ['agentType'],
      isQueryClosed: true,
      errors: ['secretUnknown'],
    },
  }),
  providers: defineOperation({
    kind: 'query',
    input: {},
    output: providers,
    route: {
      ...providersRoute,
      method: 'GET',
      url: '/api/v1/providers',
      summary: 'Lists the providers of models that were set',
      defaults: { consistency: 'leader' },
    },
  }),
  setProvider: defineOperation({ kind: 'command', input: { provider: Provider }, output: providers }),
  deleteProvider: defineOperation({
    kind: 'command',
    input: { name: ProviderName },
    output: providers,
    route: {
      ...providersRoute,
      method: 'DELETE',
      role: 'admin',
      summary: 'Deletes a provider of models',
      errors: ['providerUnknown', 'commandInvalid'],
    },
  }),
  usage: defineOperation({
    kind: 'query',
    input: { from: described(Day, 'the first day, as 2026-01-31'), agentType: optional(Id) },
    output: list(UsageRow),
    route: {
      method: 'GET',
      url: '/api/v1/usage',
      summary: 'Reads the tokens and the money that calls of models have cost, by day, type and agent',
      query: ['from', 'agentType'],
      isQueryClosed: true,
      defaults: { from: '0000-00-00', consistency: 'stale' },
      names: { agentType: 'type' },
      answer: UsageAnswer,
      listedAs: 'usage',
    },
  }),

  // Between nodes.
  /** A member that has a key of secrets gives it to members that lack it. */
  shareSecretKey: defineOperation({ kind: 'command', input: { key: SecretKey }, output: nothing }),
  reportUsage: defineOperation({ kind: 'command', input: usageBatch, output: nothing }),
  borrow: defineOperation({
    kind: 'command',
    input: borrowing,
    output: Type.Object({ loan: optional(LentShare), waitMs: number('without a loan: when there may be one') }),
  }),
};

const declared = {
  name: 'gateway',
  title: 'Models and secrets',
  state: () => new GatewayState(),
  errors: gatewayErrors,
  events: {
    secretPut: clusterEvent('info', 'a secret has a new value'),
    secretDeleted: clusterEvent('info', 'a secret was deleted'),
    providerSet: clusterEvent('info', 'a provider of models was added or changed'),
    providerDeleted: clusterEvent('info', 'a provider of models was deleted'),
  },
  records: defineRecords({ provider: { provider: Provider }, secret: secretFacts, usage: { row: UsageRow } }),
  operations,
};

type GatewayCommand =
  | { kind: 'secretPut'; secret: SealedSecret }
  | ({ kind: 'secretDelete' } & SecretName)
  | { kind: 'secretKeyShare'; key: SecretKey }
  | { kind: 'providerSet'; provider: Provider }
  | { kind: 'providerDelete'; name: string }
  | { kind: 'usageReport'; batch: UsageBatch }
  | LendCommand;

const secretText = ({ name, agentType }: SecretName): string =>
  `the secret ${name} for ${agentType === undefined ? 'all types' : `the type ${agentType}`}`;

const hasDefaultSecret = ({ secret }: Provider): boolean => secret === defaultProvider.secret;

/**
 * Refuses to take the default provider's secret from the provider `name` if that is the last one to have it, for another
 * address: the value would then go to OpenAI. Proposed commands may be applied or refused, and the worse case counts.
 */
function keyLeakOf(log: ReplicatedLog, name: string): ConclaveError | undefined {
  const state = gatewayOf(log.state);
  const drafts = [...log.proposedDrafts()];
  const set = drafts.flatMap((draft) => (draft.kind === 'providerSet' ? [draft.provider] : []));
  const put = drafts.flatMap((draft) => (draft.kind === 'secretPut' ? [draft.secret] : []));
  const deleted = drafts.flatMap((draft) => (draft.kind === 'providerDelete' ? [draft.name] : []));
  const changing = new Set([name, ...deleted, ...set.map((provider) => provider.name)]);
  if (state.providers.some((other) => hasDefaultSecret(other) && !changing.has(other.name))) return undefined;
  const owner = [...state.providers, ...set].find(
    (provider) => provider.name === name && hasDefaultSecret(provider) && provider.url !== defaultProvider.url,
  );
  const secret = [...state.secrets, ...put].find((one) => one.name === defaultProvider.secret);
  if (owner === undefined || secret === undefined) return undefined;
  return errors.commandInvalid({
    reason:
      `the secret ${secret.name} is the key for ${owner.url}, and would go to ${defaultProvider.url} without the ` +
      `provider "${name}". Run "${deleteCommand(secret)}" first`,
  });
}

const noCapacityFor = (what: string): ConclaveError =>
  errors.restoreRefused({ reason: `there is no room for more ${what}` });
const providerText = ({ name }: Provider): string => `the provider ${name}`;

/** The replicated part of the model gateway: providers, sealed secrets, usage and loans. No event has a secret's value. */
export const gateway: Module<typeof declared, GatewayCommand> = {
  ...declared,

  apply: {
    secretPut(state, { secret, atMs: changedMs }, _index, cluster) {
      const { name, agentType, key, sealed, isHeldBack } = secret;
      if (!state.putSecret({ name, agentType, key: key.id, sealed, changedMs, isForProvider: false, isHeldBack }))
        return refuse(`the cluster has ${secretsMax} secrets`);
      state.addCopies(key, (node) => keepsSecrets(cluster, node));
      return erasing(accepted('secretPut', `${secretText(secret)} was put`, { name, forType: agentType ?? null }));
    },
    secretDelete(state, command) {
      const { name, agentType = null } = command;
      if (!state.deleteSecrets((secret) => isSameSecret(secret, command)))
        return rejected(gatewayErrors.secretUnknown({ name, type: agentType }));
      return erasing(accepted('secretDeleted', `${secretText(command)} was deleted`, { name, forType: agentType }));
    },
    secretKeyShare(state, { key }, _index, cluster) {
      if (state.keys.some(({ id }) => id === key.id)) state.addCopies(key, (node) => keepsSecrets(cluster, node));
      return unreported;
    },
    providerSet(state, { provider }) {
      const { name, url } = provider;
      if (!state.setProvider(provider)) return refuse(`the cluster has ${providersMax} providers`);
      return accepted('providerSet', `the provider ${name} is at ${url}`, { name, url });
    },
    providerDelete(state, { name }) {
      if (state.provider(name) === undefined) return rejected(gatewayErrors.providerUnknown({ name }));
      state.providers = state.providers.filter((provider) => provider.name !== name);
      return accepted('providerDeleted', `the provider ${name} was deleted`, { name });
    },
    usageReport(state, { batch }, _index, { members }) {
      state.usage.count(batch, (node) => members.has(node));
      return unreported;
    },
    shareLend(state, command, index) {
      const provider = state.provider(command.borrowing.provider);
      state.book.lend(index, command.borrowing, provider === undefined ? noShare : limitsOf(provider), command.expired);
      return unreported;
    },
  },
  bookkeeping: ['usageReport', 'shareLend'],

  gate: { whyWaiting: whyAgentWaits, inputs: (cluster) => [gatewayOf(cluster).secrets, homeOf(cluster).record] },

  backup: {
    *save(state) {
      for (const provider of state.providers) yield { kind: 'provider', provider };
      for (const { name, agentType, changedMs, isForProvider, isHeldBack } of state.secrets)
        yield { kind: 'secret', name, agentType, changedMs, isForProvider, ...(isHeldBack && { isHeldBack }) };
      for (const row of state.usage.rows()) yield { kind: 'usage', row };
    },
    restore(state, record) {
      if (record.kind === 'usage') return void state.usage.restore(record.row);
      if (record.kind === 'provider') {
        const { provider } = record;
        return state.provider(provider.name) || state.setProvider(provider) ? undefined : noCapacityFor('providers');
      }
      if (record.isForProvider) state.markForProvider(record.name);
      const isKnown = state.secrets.some((other) => isSameSecret(other, record));
      return isKnown || state.putSecret({ ...record, key: '', sealed: '' }) ? undefined : noCapacityFor('secrets');
    },
    // A restored secret that has got its value since is the operator's, and stays.
    merge: {
      names: (state) => [...state.providers.map(providerText), ...state.secrets.filter(isKeyless).map(secretText)],
      remove(state, name) {
        state.providers = state.providers.filter((provider) => providerText(provider) !== name);
        state.deleteSecrets((secret) => isKeyless(secret) && secretText(secret) === name);
      },
    },
  },

  start({ state, context, log }) {
    const lender = new Lender(context, log, state);
    const views = () => secretViews(log.state);
    return {
      handle: {
        secrets: views,
        putSecret: ({ secret }, { propose }) => propose({ kind: 'secretPut', secret }, views),
        deleteSecret: ({ name, agentType }, { propose }) => propose({ kind: 'secretDelete', name, agentType }, views),
        providers: () => state.providers,
        setProvider: ({ provider }, { propose }) =>
          (hasDefaultSecret(provider) ? undefined : keyLeakOf(log, provider.name)) ??
          propose({ kind: 'providerSet', provider }, () => state.providers),
        deleteProvider: ({ name }, { propose }) =>
          keyLeakOf(log, name) ?? propose({ kind: 'providerDelete', name }, () => state.providers),
        usage: ({ from, agentType }) =>
          state.usage.rows().filter((row) => row.day >= from && (agentType ?? row.agentType) === row.agentType),
        shareSecretKey: ({ key }, { propose }) => propose({ kind: 'secretKeyShare', key }, () => ({})),
        reportUsage: ({ node, id, rows }, { propose }) =>
          propose({ kind: 'usageReport', batch: { node, id, rows } }, () => ({})),
        borrow: (asked, call) =>
          covers(asked.most, asked.least)
            ? lender.lend(asked, call)
            : errors.commandInvalid({ reason: 'the most that a node borrows is less than its least' }),
      },
      tick: () => lender.tick(),
    };
  },
};
