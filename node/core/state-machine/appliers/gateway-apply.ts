import { errors } from '../../model/errors.ts';
import { limitsOf, noShare } from '../../model/gateway/loans.ts';
import { defaultProvider, type Provider, providersMax } from '../../model/gateway/provider.ts';
import {
  isVariable,
  type Secret,
  type SecretKey,
  type SecretName,
  type SecretView,
  secretsMax,
} from '../../model/gateway/secret.ts';
import type { NodeId } from '../../wire/message.ts';
import { type Applied, accepted, refuse, unreported } from '../applied.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { GatewayCommand, GatewayTable } from '../gateway-table.ts';

type Of<K extends GatewayCommand['kind']> = Extract<GatewayCommand, { kind: K }> & { atMs: number };

/** Whether a node is to have the keys of secrets. A dead member is, since it may come back. */
export const keepsSecrets = ({ members, admissions }: ClusterState, node: NodeId): boolean =>
  members.has(node) && !admissions.removals.has(node);

export const isLost = (state: ClusterState, { key }: Secret): boolean =>
  !state.gateway.keys.find(({ id }) => id === key)?.copies.some(([node]) => keepsSecrets(state, node));

export const secretViews = (state: ClusterState): SecretView[] =>
  state.gateway.secrets.map((secret) => {
    const { name, agentType, changedMs, isForProvider, isHeldBack } = secret;
    return {
      name,
      agentType,
      changedMs,
      isForProvider,
      ...(isHeldBack && { isHeldBack }),
      isLost: isLost(state, secret),
    };
  });

/**
 * The secrets that an agent gets as variables; `agent` is empty for the thread of a whole type. A secret for the type takes
 * the place of the one for all types, which at a site does not reach the agents of home.
 */
export function secretVariablesOf(
  { gateway, home }: ClusterState,
  { agent, type }: { agent: string; type: string },
): Secret[] {
  const servesHome =
    home.types.has(type) || (agent === '' ? home.record?.allow.types.includes(type) === true : home.agents.has(agent));
  const scopes = servesHome ? [type] : [undefined, type];
  const fitting = scopes.flatMap((scope) => gateway.secrets.filter(({ agentType }) => agentType === scope));
  return [...new Map(fitting.map((secret) => [secret.name, secret])).values()].filter(isVariable);
}

export const isSameSecret = (a: SecretName, b: SecretName): boolean => a.name === b.name && a.agentType === b.agentType;

const secretText = ({ name, agentType }: SecretName): string =>
  `the secret ${name} for ${agentType === undefined ? 'all types' : `the type ${agentType}`}`;

/** Replaces the item in its place, or adds it at the end. */
const withItem = <T>(list: readonly T[], item: T, isSame: (other: T) => boolean): readonly T[] =>
  list.some(isSame) ? list.map((other) => (isSame(other) ? item : other)) : [...list, item];

function setSecrets(gateway: GatewayTable, secrets: readonly Secret[]): void {
  gateway.secrets = secrets;
  gateway.keys = gateway.keys.filter(({ id }) => secrets.some(({ key }) => key === id));
}

/** Adds copies to a key, and drops those of former members. */
function addCopies(state: ClusterState, { id, copies: added }: SecretKey): void {
  const { gateway } = state;
  const before = gateway.keys.find((key) => key.id === id);
  const all = [...new Map([...(before?.copies ?? []), ...added])];
  const copies = all.filter(([node]) => keepsSecrets(state, node));
  const isRetired = before?.isRetired === true || copies.length < all.length;
  gateway.keys = withItem(gateway.keys, { id, copies, isRetired }, (key) => key.id === id);
}

/** Returns false if there is no room. */
export function storeSecret({ gateway }: ClusterState, secret: Secret): boolean {
  const { name, agentType, key, sealed, changedMs } = secret;
  const isForProvider =
    secret.isForProvider ||
    [defaultProvider, ...gateway.providers].some((provider) => provider.secret === name) ||
    gateway.secrets.some((other) => other.name === name && other.isForProvider);
  const isHeldBack =
    secret.isHeldBack === true && !gateway.secrets.some((other) => isSameSecret(other, secret) && !other.isHeldBack);
  const stored: Secret = { name, agentType, key, sealed, changedMs, isForProvider, ...(isHeldBack && { isHeldBack }) };
  const secrets = withItem(gateway.secrets, stored, (other) => isSameSecret(other, secret));
  if (secrets.length <= secretsMax) setSecrets(gateway, secrets);
  return secrets.length <= secretsMax;
}

/** Returns false if there is no room. */
export function storeProvider({ gateway }: ClusterState, provider: Provider): boolean {
  const providers = withItem(gateway.providers, provider, ({ name }) => name === provider.name);
  if (providers.length > providersMax) return false;
  gateway.providers = providers;
  markForProvider(gateway, provider.secret);
  return true;
}

/** Keeps all secrets of that name from agents. */
export function markForProvider(gateway: GatewayTable, name: string | undefined): void {
  gateway.secrets = gateway.secrets.map((one) => (one.name === name ? { ...one, isForProvider: true } : one));
}

/** Applies the commands about secrets, providers and their use. Deterministic, like `apply`. No event has a value. */
export const gatewayAppliers = {
  secretPut(state: ClusterState, { secret, atMs: changedMs }: Of<'secretPut'>): Applied {
    const { name, agentType, key, sealed, isHeldBack } = secret;
    if (!storeSecret(state, { name, agentType, key: key.id, sealed, changedMs, isForProvider: false, isHeldBack }))
      return refuse(`the cluster has ${secretsMax} secrets`);
    addCopies(state, key);
    return accepted('secretPut', `${secretText(secret)} was put`, { name, forType: agentType ?? null });
  },

  secretDelete({ gateway }: ClusterState, command: Of<'secretDelete'>): Applied {
    const { name, agentType } = command;
    const others = gateway.secrets.filter((secret) => !isSameSecret(secret, command));
    if (others.length === gateway.secrets.length)
      return { ok: false, error: errors.secretUnknown({ name, type: agentType ?? null }) };
    setSecrets(gateway, others);
    return accepted('secretDeleted', `${secretText(command)} was deleted`, { name, forType: agentType ?? null });
  },

  secretKeyShare(state: ClusterState, { key }: Of<'secretKeyShare'>): Applied {
    if (state.gateway.keys.some(({ id }) => id === key.id)) addCopies(state, key);
    return unreported;
  },

  providerSet(state: ClusterState, { provider }: Of<'providerSet'>): Applied {
    const { name, url } = provider;
    if (!storeProvider(state, provider)) return refuse(`the cluster has ${providersMax} providers`);
    return accepted('providerSet', `the provider ${name} is at ${url}`, { name, url });
  },

  providerDelete({ gateway }: ClusterState, { name }: Of<'providerDelete'>): Applied {
    const others = gateway.providers.filter((provider) => provider.name !== name);
    if (others.length === gateway.providers.length) return { ok: false, error: errors.providerUnknown({ name }) };
    gateway.providers = others;
    return accepted('providerDeleted', `the provider ${name} was deleted`, { name });
  },

  usageReport({ gateway, members }: ClusterState, { batch }: Of<'usageReport'>): Applied {
    gateway.usage.count(batch, (node) => members.has(node));
    return unreported;
  },

  shareLend({ gateway }: ClusterState, { borrowing, expired }: Of<'shareLend'>, index: number): Applied {
    const provider = gateway.providers.find(({ name }) => name === borrowing.provider);
    gateway.book.lend(index, borrowing, provider === undefined ? noShare : limitsOf(provider), expired);
    return unreported;
  },
};
