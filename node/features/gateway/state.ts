import { nodeCodeOf } from '../../agents/model/node-code.ts';
import type { Slice } from '../../kernel/registry.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { homeOf } from '../sites/state.ts';
import { type Loan, LoanBook } from './loans.ts';
import type { Provider, SecretFacts, SecretKey, SecretName, SecretView } from './schemas.ts';
import { defaultProvider, providersMax, secretsMax } from './settings.ts';
import { type StoredUsage, UsageLedger } from './usage.ts';

export interface Secret extends SecretFacts {
  /** The id of its key; empty for a secret from a backup. */
  key: string;
  /** The encrypted value, in base 64. */
  sealed: string;
}

interface Stored {
  providers: readonly Provider[];
  secrets: readonly Secret[];
  keys: readonly SecretKey[];
  loans: readonly Loan[];
  usage: StoredUsage;
}

const empty: Stored = { providers: [], secrets: [], keys: [], loans: [], usage: { rows: [], batches: [] } };

export const isSameSecret = (a: SecretName, b: SecretName): boolean => a.name === b.name && a.agentType === b.agentType;

/** Replaces the item in its place, or adds it at the end. */
const withItem = <T>(list: readonly T[], item: T, isSame: (other: T) => boolean): readonly T[] =>
  list.some(isSame) ? list.map((other) => (isSame(other) ? item : other)) : [...list, item];

/** The gateway's slice. Lists and their items are replaced and never changed, so readers may cache by identity. */
export class GatewayState implements Slice {
  providers = empty.providers;
  secrets = empty.secrets;
  /** Only the keys that some secret has, oldest first. */
  keys = empty.keys;
  readonly book = new LoanBook();
  readonly usage = new UsageLedger();

  provider(name: string): Provider | undefined {
    return this.providers.find((provider) => provider.name === name);
  }

  /** Returns false, with the state unchanged, beyond `providersMax`. */
  setProvider(provider: Provider): boolean {
    const providers = withItem(this.providers, provider, ({ name }) => name === provider.name);
    if (providers.length > providersMax) return false;
    this.providers = providers;
    this.markForProvider(provider.secret);
    return true;
  }

  /** Keeps all secrets of that name from agents. */
  markForProvider(name: string | undefined): void {
    this.secrets = this.secrets.map((one) => (one.name === name ? { ...one, isForProvider: true } : one));
  }

  /** Returns false, with the state unchanged, beyond `secretsMax`. */
  putSecret(secret: Secret): boolean {
    const { name, agentType, key, sealed, changedMs } = secret;
    const isForProvider =
      secret.isForProvider ||
      [defaultProvider, ...this.providers].some((provider) => provider.secret === name) ||
      this.secrets.some((other) => other.name === name && other.isForProvider);
    const isHeldBack =
      secret.isHeldBack === true && !this.secrets.some((other) => isSameSecret(other, secret) && !other.isHeldBack);
    const stored = { name, agentType, key, sealed, changedMs, isForProvider, ...(isHeldBack && { isHeldBack }) };
    const secrets = withItem(this.secrets, stored, (other) => isSameSecret(other, secret));
    if (secrets.length <= secretsMax) this.#setSecrets(secrets);
    return secrets.length <= secretsMax;
  }

  /** Returns whether any secret has matched. */
  deleteSecrets(matches: (secret: Secret) => boolean): boolean {
    if (!this.secrets.some(matches)) return false;
    this.#setSecrets(this.secrets.filter((secret) => !matches(secret)));
    return true;
  }

  /** Adds copies to a key. Drops the copies of former members, which retires the key. */
  addCopies({ id, copies: added }: SecretKey, isMember: (node: NodeId) => boolean): void {
    const before = this.keys.find((key) => key.id === id);
    const all = [...new Map([...(before?.copies ?? []), ...added])];
    const copies = all.filter(([node]) => isMember(node));
    const isRetired = before?.isRetired === true || copies.length < all.length;
    this.keys = withItem(this.keys, { id, copies, isRetired }, (key) => key.id === id);
  }

  encode(): Stored | undefined {
    const { providers, secrets, keys } = this;
    const { loans } = this.book;
    const usage = this.usage.encode();
    const isEmpty = [providers, secrets, loans, usage.rows, usage.batches].every(({ length }) => length === 0);
    return isEmpty ? undefined : { providers, secrets, keys, loans, usage };
  }

  load({ providers, secrets, keys, loans, usage }: Stored = empty): void {
    this.providers = providers;
    this.secrets = secrets;
    this.keys = keys;
    this.book.loans = loans;
    this.usage.load(usage);
  }

  #setSecrets(secrets: readonly Secret[]): void {
    this.secrets = secrets;
    this.keys = this.keys.filter(({ id }) => secrets.some(({ key }) => key === id));
  }
}

/** `cluster.of(gateway)` for the host's bundle, which must not load the module and its schemas. */
export const gatewayOf = ({ slices }: ClusterState): GatewayState => slices['gateway'] as GatewayState;

/** Whether a node is to have the keys of secrets. A dead member is, since it may come back. */
export const keepsSecrets = ({ members, admissions }: ClusterState, node: NodeId): boolean =>
  members.has(node) && !admissions.removals.has(node);

/** Whether a secret has come from a backup, and has not been put since. */
export const isKeyless = ({ key }: Secret): boolean => key === '';

/** Whether no member has the key of a secret. */
export const isLost = (cluster: ClusterState, { key }: Secret): boolean =>
  !gatewayOf(cluster)
    .keys.find(({ id }) => id === key)
    ?.copies.some(([node]) => keepsSecrets(cluster, node));

export const secretViews = (cluster: ClusterState): SecretView[] =>
  gatewayOf(cluster).secrets.map((secret) => {
    const { name, agentType, changedMs, isForProvider, isHeldBack } = secret;
    return {
      name,
      agentType,
      changedMs,
      isForProvider,
      ...(isHeldBack && { isHeldBack }),
      isLost: isLost(cluster, secret),
    };
  });

type Use = Partial<Pick<Secret, 'isForProvider' | 'isHeldBack'>>;

/** Whether agents get a secret as an environment variable. */
export const isVariable = ({ isForProvider, isHeldBack }: Use): boolean => isForProvider === false && !isHeldBack;

/**
 * The secrets that an agent gets as variables; `agent` is empty for the thread of a whole type. A secret for the type takes
 * the place of the one for all types, which at a site does not reach the agents of home.
 */
export function secretVariablesOf(cluster: ClusterState, { agent, type }: { agent: string; type: string }): Secret[] {
  const home = homeOf(cluster);
  const servesHome =
    home.types.has(type) || (agent === '' ? home.record?.allow.types.includes(type) === true : home.agents.has(agent));
  const scopes = servesHome ? [type] : [undefined, type];
  const fitting = scopes.flatMap((scope) => gatewayOf(cluster).secrets.filter(({ agentType }) => agentType === scope));
  return [...new Map(fitting.map((secret) => [secret.name, secret])).values()].filter(isVariable);
}

const argumentsOf = ({ name, agentType }: SecretName): string =>
  agentType === undefined ? name : `${name} --type ${agentType}`;

/** The commands that put and delete a secret, for messages. */
export const putCommand = (secret: SecretName & Use): string =>
  `conclave secret put ${argumentsOf(secret)}${secret.agentType === undefined && isVariable(secret) ? ' --all-types' : ''}`;
export const deleteCommand = (secret: SecretName): string => `conclave secret delete ${argumentsOf(secret)}`;

/** An agent waits while its code would get a secret that has come from a backup without its value. */
export function whyAgentWaits(cluster: ClusterState, { id, type }: AgentRecord): string | undefined {
  if (!gatewayOf(cluster).secrets.some(isKeyless) || cluster.modules.systemTypeOf(id) !== undefined) return undefined;
  const { source = '', container, remote, isolation } = cluster.types.get(type) ?? {};
  // Containers and registrants get no secrets. A flow agent runs, and its executors wait.
  if (container !== undefined || remote || nodeCodeOf(source) !== undefined) return undefined;
  const secret = secretVariablesOf(cluster, { agent: isolation === 'type' ? '' : id, type }).find(isKeyless);
  return (
    secret && `it waits for the secret ${secret.name}, of which a backup has only the name: "${putCommand(secret)}"`
  );
}
