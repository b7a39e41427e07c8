import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { OutgoingHttp } from '../../../outgoing/outgoing-http.ts';
import type { Blobs } from '../../blobs/protocol.ts';
import type { BeginModelCall } from '../../flows/model/model-call.ts';
import { hasLimits } from '../loans.ts';
import type { Provider, UsageBatch, UsageRow } from '../schemas.ts';
import { defaultProvider, gatewayAddressNames, rowsOfBatchMax, usageRowsMax } from '../settings.ts';
import { gatewayOf, isLost, putCommand, type Secret, secretVariablesOf } from '../state.ts';
import { addedRows, usageKeyOf } from '../usage.ts';
import { Limiter, type Settle } from './limiter.ts';
import type { Target } from './provider-errors.ts';
import { providerOf, withDefault } from './providers.ts';
import { Refusal } from './replies.ts';
import { AgentKeys, type Caller, GatewayServer, type GatewayServerInit } from './server.ts';
import { Vault, type VaultInit } from './vault.ts';

/** Collects what this node's calls have cost, and brings it into the log in batches. */
class UsageReports {
  readonly #node: NodeId;
  readonly #ask: (operation: Operation) => Promise<Outcome>;
  readonly #rows = new Map<string, UsageRow>();
  /** The batch that may not be in the log yet. */
  #batch: UsageBatch | undefined;
  #isSending = false;

  constructor(node: NodeId, ask: (operation: Operation) => Promise<Outcome>) {
    this.#node = node;
    this.#ask = ask;
  }

  add(given: UsageRow): void {
    const row = this.#rows.size < usageRowsMax ? given : { ...given, agent: '' };
    const key = `${row.day} ${usageKeyOf(row)}`;
    this.#rows.set(key, addedRows(row, this.#rows.get(key)));
  }

  /** To be called each second. */
  async send(): Promise<void> {
    if (this.#isSending || (this.#batch === undefined && this.#rows.size === 0)) return;
    this.#batch ??= this.#nextBatch();
    this.#isSending = true;
    const outcome = await this.#ask({ type: 'reportUsage', ...this.#batch });
    this.#isSending = false;
    if (outcome.ok) this.#batch = undefined;
  }

  #nextBatch(): UsageBatch {
    const taken = [...this.#rows].slice(0, rowsOfBatchMax);
    for (const [key] of taken) this.#rows.delete(key);
    return { node: this.#node, id: randomUUID(), rows: taken.map(([, row]) => row) };
  }
}

export interface NodeGatewayInit extends VaultInit {
  ask(operation: Operation): Promise<Outcome>;
  runsHere(caller: Caller): boolean;
  beginModelCall: BeginModelCall;
  blobs: Blobs;
  startModelSpan?: GatewayServerInit['startModelSpan'];
  /** The variables from the operator's file, which come before secrets. */
  fileVariables: Readonly<Record<string, string>>;
  proxyVariables: Readonly<Record<string, string | undefined>>;
}

export interface AgentVariables {
  variables: Record<string, string>;
  /** Says which secret is left out because this node cannot read it, and what to do. */
  problem: string | undefined;
}

/** A node that has just joined gets the keys of secrets within a second or two. */
const keyPolls = { count: 50, everyMs: 100 };
const lostRetryAfterMs = 30_000;
/** A model may think for a long time before its first word. */
export const silentMsMax = 30 * 60_000;

/** The model gateway of a live node, and its access to the secrets. */
export class NodeGateway {
  readonly vault: Vault;
  readonly #init: NodeGatewayInit;
  readonly #keys = new AgentKeys();
  readonly #usage: UsageReports;
  readonly #upstream: OutgoingHttp;
  readonly #server: GatewayServer;
  readonly #limiters = new Map<string, Limiter>();
  #url: Promise<string> | undefined;
  #isSharing = false;

  constructor(init: NodeGatewayInit) {
    this.#init = init;
    this.vault = new Vault(init);
    this.#usage = new UsageReports(init.self, init.ask);
    this.#upstream = new OutgoingHttp(init.proxyVariables, silentMsMax);
    this.#server = new GatewayServer({
      callerOf: (key) => {
        const caller = this.#keys.callerOf(key);
        return caller && init.runsHere(caller) ? caller : undefined;
      },
      targetOf: (type, model) => this.#targetOf(type, model),
      targetsOf: (type) => this.#targetsOf(type),
      admit: (provider, tokens, waitMs) => this.#admit(provider, tokens, waitMs),
      count: ({ agent, type: agentType }, { input: inputTokens, output: outputTokens }, { usd, unpriced }) => {
        const day = new Date().toISOString().slice(0, 10);
        this.#usage.add({
          day,
          agentType,
          agent,
          requests: 1,
          inputTokens,
          outputTokens,
          usd,
          ...(unpriced && { unpriced }),
        });
      },
      beginModelCall: init.beginModelCall,
      blobs: init.blobs,
      startModelSpan: init.startModelSpan,
      upstream: this.#upstream,
    });
  }

  /** The variables that an agent gets beside those of the operator's file. */
  async variablesOf(caller: Caller): Promise<AgentVariables> {
    const { fileVariables, state } = this.#init;
    const secrets = (): Secret[] =>
      secretVariablesOf(state(), caller).filter(({ name }) => !Object.hasOwn(fileVariables, name));
    const unread = (): Secret[] => secrets().filter((secret) => this.vault.valueOf(secret) === undefined);
    for (let polls = 0; polls < keyPolls.count && unread().some((secret) => !isLost(state(), secret)); polls++)
      await delay(keyPolls.everyMs);
    const address = await this.#addressFor(caller);
    const values = secrets().map((secret) => [secret.name, this.vault.valueOf(secret)]);
    const given = [...values, ...Object.entries(address)].filter(
      ([name = '', value]) => value !== undefined && !Object.hasOwn(fileVariables, name),
    );
    const [missing] = unread();
    return { variables: Object.fromEntries(given), problem: missing && this.#whyUnread(missing) };
  }

  /** To be called each second. */
  follow(): void {
    const { providers } = gatewayOf(this.#init.state());
    this.#server.follow();
    void this.#usage.send();
    void this.#shareKey();
    for (const [name, limiter] of this.#limiters) {
      limiter.follow();
      if (limiter.isIdle && !providers.some((provider) => provider.name === name)) this.#limiters.delete(name);
    }
  }

  close(): void {
    this.#server.close();
    this.#upstream.close();
  }

  async #addressFor(caller: Caller): Promise<Record<string, string>> {
    this.#url ??= this.#server.listen().catch((error) => {
      this.#url = undefined;
      throw error;
    });
    const url = await this.#url;
    return {
      ...Object.fromEntries(gatewayAddressNames.map((name) => [name, url])),
      OPENAI_API_KEY: this.#keys.keyOf(caller),
      // OpenAI's SDK for agents would send every prompt to OpenAI, with a key that is not valid there.
      OPENAI_AGENTS_DISABLE_TRACING: '1',
    };
  }

  async #shareKey(): Promise<void> {
    const key = this.#isSharing ? undefined : this.vault.nextShare();
    if (key === undefined) return;
    this.#isSharing = true;
    await this.#init.ask({ type: 'shareSecretKey', key });
    this.#isSharing = false;
  }

  #whyUnread(secret: Secret): string {
    const command = `"${putCommand(secret)}"`;
    return isLost(this.#init.state(), secret)
      ? `No node can read the secret ${secret.name}, as after a restore. Put it again: ${command}.`
      : `This node has not got the key of the secret ${secret.name} yet. If all older nodes stay away, run ${command}.`;
  }

  #targetOf(type: string, model: string): Target {
    const provider = providerOf(gatewayOf(this.#init.state()).providers, type, model);
    const advice = 'name a provider: "conclave provider set <name> --url <url>".';
    if (provider === undefined)
      throw new Refusal(
        404,
        'model_not_found',
        `No provider serves the model "${model}". Change the model, or ${advice}`,
      );
    if (provider.secret === undefined)
      return { provider, key: undefined, keyCommand: `conclave provider set ${provider.name} --secret <name>` };
    const secret = this.vault.secretsOf(type).get(provider.secret);
    if (secret === undefined) {
      const put = `The provider "${provider.name}" has no key for the type "${type}". Run "${putCommand({ name: provider.secret })}"`;
      throw new Refusal(401, 'provider_key_missing', provider === defaultProvider ? `${put}, or ${advice}` : `${put}.`);
    }
    return this.#withKey(provider, secret);
  }

  #withKey(provider: Provider, secret: Secret): Target {
    const key = this.vault.valueOf(secret)?.trim();
    const keyCommand = putCommand(secret);
    if (key === undefined) {
      const retryAfterMs = isLost(this.#init.state(), secret) ? lostRetryAfterMs : 1_000;
      throw new Refusal(503, 'provider_key_unreadable', this.#whyUnread(secret), retryAfterMs);
    }
    if (/^[ -~]+$/.test(key)) return { provider, key, keyCommand };
    const message = `The secret ${secret.name} is no key, which is one line of ASCII. Run "${keyCommand}".`;
    throw new Refusal(401, 'provider_key_refused', message);
  }

  #targetsOf(type: string) {
    const { providers } = gatewayOf(this.#init.state());
    const serving = withDefault(providers).filter(({ types = [type] }) => types.includes(type));
    return serving.flatMap((provider) => {
      const secret = this.vault.secretsOf(type).get(provider.secret ?? '');
      const key = secret && this.vault.valueOf(secret)?.trim();
      const serves = (model: string): boolean => providerOf(providers, type, model) === provider;
      return provider.secret !== undefined && key === undefined ? [] : [{ provider, key, keyCommand: '', serves }];
    });
  }

  #admit(provider: Provider, tokens: number, waitMs: number): Promise<Settle> | undefined {
    if (!hasLimits(provider)) return undefined;
    const { self: node, ask } = this.#init;
    const { name } = provider;
    const limiter =
      this.#limiters.get(name) ?? new Limiter({ provider: name, node, ask, nowMs: () => performance.now() });
    this.#limiters.set(name, limiter);
    return limiter.take(provider, tokens, waitMs);
  }
}
