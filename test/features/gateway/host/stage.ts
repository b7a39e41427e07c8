import { generateKeyPair } from '@libp2p/crypto/keys';
import OpenAI from 'openai';
import { onTestFinished } from 'vitest';
import { type MockOptions, startMockProvider } from '../../../../examples/mock-provider/provider.ts';
import type { CallDemand, ModelCall, Usage, Verdict } from '../../../../node/features/flows/model/model-call.ts';
import type { Value } from '../../../../node/features/flows/model/value.ts';
import { NodeGateway, type NodeGatewayInit } from '../../../../node/features/gateway/host/node-gateway.ts';
import type { Provider } from '../../../../node/features/gateway/schemas.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { apply } from '../../../../node/kernel/state/apply.ts';
import { ClusterState, type Member } from '../../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../../node/kernel/state/command.ts';
import { modules } from '../../../../node/modules.ts';
import { MemoryBlobs } from '../../blobs/memory-blobs.ts';

export function decide(state: ClusterState, draft: Draft): void {
  const applied = apply(state, { ...draft, atMs: 1_000 } as Command, ++state.index);
  if (!applied.ok) throw applied.error;
}

/** Adds a member with a real identity. */
export async function addMember(state: ClusterState) {
  const key = await generateKeyPair('Ed25519');
  const self = key.publicKey.toString();
  state.members.set(self, { node: self, membership: 'alive' } as Member);
  return { self, identity: key.raw, state: () => state };
}

/** One step of a flow, as the gateway sees it. */
export class Step {
  readonly answers = new Map<string, { answer: Value; usage: Usage }>();
  /** The costs of the answers that did not finish. */
  readonly charged: Usage[] = [];
  isWanted = true;
  abandoned = 0;
  traceparent: string | undefined;
  /** While it is set, an answer becomes durable only when the test calls what is added here. */
  writes: ((isKept: boolean) => void)[] | undefined;

  /** Set for a step under a budget. A request waits while this is pending. */
  verdict: Verdict | Promise<Verdict> | undefined;
  readonly demands: (CallDemand | undefined)[] = [];
  /** The requests that wait for a verdict or have one, and have not ended. */
  readonly admitted = new Set<object>();
  readonly cuts: { outputTokens: number; usage: Usage }[] = [];

  call(request: string): ModelCall {
    return {
      run: 'r1',
      flow: 'research',
      key: `r1:${request}`,
      kept: this.answers.get(request)?.answer,
      traceparent: this.traceparent,
      isBudgeted: this.verdict !== undefined,
      admit: (demand, done) => {
        this.demands.push(demand);
        this.admitted.add(done);
        void (async () => done((await this.verdict) ?? {}))();
        return () => void this.admitted.delete(done);
      },
      cut: (_demand, outputTokens, usage) => void this.cuts.push({ outputTokens, usage }),
      isWanted: () => this.isWanted,
      abandon: () => void (this.abandoned += 1),
      charge: (usage) => void this.charged.push(usage),
      keep: (answer, usage, done) => {
        const write = (isKept: boolean): void => {
          if (isKept) this.answers.set(request, { answer, usage });
          done(isKept);
        };
        if (this.writes === undefined) write(true);
        else this.writes.push(write);
      },
    };
  }
}

/** A gateway before the mock provider, which serves all models. */
export async function openStage(options: MockOptions = {}, changes: Partial<NodeGatewayInit> = {}) {
  const state = new ClusterState(modules);
  const mock = await startMockProvider(options);
  const step = new Step();
  const asked: Operation[] = [];
  const running = new Set(['writer-1']);
  const gateway = new NodeGateway({
    ...(await addMember(state)),
    ask: async (operation) => {
      asked.push(operation);
      return { ok: true, result: {} } as Outcome;
    },
    runsHere: ({ agent }) => running.has(agent),
    beginModelCall: async (_agent, header, request) =>
      header === 'over' ? 'over' : header ? step.call(request) : undefined,
    blobs: new MemoryBlobs(),
    fileVariables: {},
    proxyVariables: {},
    ...changes,
  });
  onTestFinished(async () => {
    gateway.close();
    await mock.close();
  });
  const setProvider = (settings: Partial<Provider> = {}): void =>
    decide(state, { kind: 'providerSet', provider: { name: 'openai', url: mock.url, ...settings } });
  const putSecret = (name: string, value: string, agentType?: string): void =>
    decide(state, { kind: 'secretPut', secret: gateway.vault.seal({ name, agentType }, value) });
  setProvider();
  const { variables } = await gateway.variablesOf({ agent: 'writer-1', type: 'writer' });
  const { OPENAI_BASE_URL: baseURL = mock.url, OPENAI_API_KEY: apiKey = 'none' } = variables;
  const plain = new OpenAI({ baseURL, apiKey, maxRetries: 0 });
  const inStep = plain.withOptions({ defaultHeaders: { 'x-conclave-step': '1/0' } });
  return { state, mock, step, asked, running, gateway, setProvider, putSecret, plain, inStep };
}
