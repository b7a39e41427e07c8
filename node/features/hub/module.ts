import { Type } from 'typebox';
import { agentErrors } from '../../agents/model/errors.ts';
import { isInert, isPaused, whyClusterPaused } from '../../agents/registry/availability.ts';
import { createSystemAgent } from '../../agents/requests/system-agents.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome, Results } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Kernel, Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { bytes, flag, Id, list, mapOf, optional, text, whole } from '../../kernel/schema.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { RecentSet } from '../../lib/recent.ts';
import { hubErrors } from './errors.ts';
import { containerOf, hubLimits, inboxOf, inboxSource, inboxType, isInbox, operatorsInbox } from './protocol.ts';

const sweepEveryMs = 30_000;
/** An inbox outlives its container by the longest TTL and some time to fetch the answers, and then until it is empty. */
export const orphanKeptMs = hubLimits.ttlMsMax + 360_000;

/** Whether the agent is the inbox of a container that is no longer registered. */
function isOrphan({ placementTargets }: ClusterState, agent: string): boolean {
  const container = containerOf(agent);
  return container !== undefined && !placementTargets.has(container);
}

/** A name that several containers have means none of them. */
function containersAt(
  { placementTargets }: ClusterState,
  to: { container: string } | { broadcast: true },
): readonly { id: string }[] {
  if ('broadcast' in to) return [...placementTargets.values()].filter(({ state }) => state === 'active');
  const named = placementTargets.named(to.container);
  return named.length === 1 ? named : [];
}

/**
 * The life of inboxes, which the leader decides. Like a virtual actor of Orleans, an inbox is created by its first task
 * or read, so a cluster that does not use the hub has none.
 */
class Inboxes {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #ask: Kernel['ask'];
  /** Since when this leader has seen each inbox without its container, ms. */
  #orphans = new Map<string, number>();
  #sweptMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, log: ReplicatedLog, ask: Kernel['ask']) {
    this.#context = context;
    this.#log = log;
    this.#ask = ask;
  }

  /**
   * Has the leader create a missing agent if it is an inbox that should exist. Returns the answer to the request that
   * needs the agent, which is then sent again; undefined if the agent is not to be created here.
   */
  create(agent: string): ConclaveError | undefined {
    const { state } = this.#log;
    const paused = isInbox(agent) && this.#log.mayLead() ? whyClusterPaused(state) : undefined;
    if (paused !== undefined) return agentErrors.clusterPaused({ reason: paused });
    const isWanted = agent === operatorsInbox || state.placementTargets.has(containerOf(agent) ?? '');
    if (!isWanted || !this.#log.mayLead()) return undefined;
    return createSystemAgent(this.#log, { agent, agentType: inboxType, source: inboxSource });
  }

  list(topic: string | undefined): Results['inboxes'] {
    const { state } = this.#log;
    const inboxes = state.agents.ofType(inboxType).map(({ id, placement, topics = [] }) => ({
      agent: id,
      isHere: placement?.host === this.#context.self,
      topics: isOrphan(state, id) ? [] : topics,
    }));
    const subscribers =
      topic === undefined ? [] : [...state.agents.values()].filter((a) => a.topics?.includes(topic) && !isInert(a));
    return { inboxes, subscribers: subscribers.map(({ id }) => id).filter((id) => !isOrphan(state, id)) };
  }

  /** Deletes the inboxes whose containers have been gone for long enough. */
  tick(): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#sweptMs < sweepEveryMs) return;
    this.#sweptMs = nowMs;
    const { state } = this.#log;
    const inboxes = this.#log.mayLead() ? state.agents.ofType(inboxType) : [];
    // A restored inbox cannot send its pending messages yet, so its time begins when the restore is resumed.
    const orphans = inboxes
      .filter((inbox) => !inbox.arrival && !isPaused(state, inbox) && isOrphan(state, inbox.id))
      .map(({ id }) => id);
    this.#orphans = new Map(orphans.map((agent) => [agent, this.#orphans.get(agent) ?? nowMs]));
    for (const [agent, sinceMs] of this.#orphans) if (nowMs - sinceMs >= orphanKeptMs) this.#deleteIfEmpty(agent);
  }

  /** The messages of agents may wait for longer than `orphanKeptMs`, and return to their senders when they expire. */
  #deleteIfEmpty(agent: string): void {
    this.#ask({ type: 'unfinishedWork', agent, ttlMs: sweepEveryMs }, (answer) => {
      const outcome = answer as Outcome<'unfinishedWork'>;
      if (outcome.ok && outcome.result.messages === 0 && this.#orphans.has(agent))
        this.#log.proposeOnce('inboxDelete', agent, { kind: 'agentDelete', agent });
    });
  }
}

const runningMax = 64;
const rememberedMax = 4_096;

/** The HTTP requests that other nodes have passed to this one. The host answers each from its own API. */
class NodeCalls {
  readonly #context: Context;
  readonly #running = new Map<string, Done<'nodeCall'>>();
  /** The latest requests: one that the network delivers twice is served once. */
  readonly #seen = new RecentSet(rememberedMax);

  constructor(context: Context) {
    this.#context = context;
  }

  serve(request: string, { call, ttlMs }: Omit<OperationOf<'nodeCall'>, 'type'>, done: Done<'nodeCall'>): void {
    if (this.#seen.has(request)) return;
    this.#seen.add(request);
    if (this.#running.size >= runningMax) {
      return done(refusal(errors.backlogFull({ what: 'proxied requests at the target node', max: runningMax })));
    }
    this.#running.set(request, done);
    this.#context.out.push({ type: 'serveCall', request, call, ttlMs });
  }

  onServed(request: string, outcome: Outcome<'nodeCall'>): void {
    const done = this.#running.get(request);
    this.#running.delete(request);
    done?.(outcome);
  }
}

export const callLimits = { requestBytesMax: 1024 * 1024, answerBytesMax: 2 * 1024 * 1024 } as const;
export const callMethods = ['GET', 'POST', 'PUT', 'DELETE'] as const;
/** Marks a request that has passed the proxy, which takes it no further than to a container beside this node. */
export const proxiedHeader = 'conclave-proxied';

export const tooLarge = () =>
  hubErrors.proxyRefused({ reason: `the answer has more than ${callLimits.answerBytesMax} bytes` });

/** The headers with these names, as far as they have one value. */
export function headersIn(headers: Record<string, unknown>, names: RegExp): Record<string, string> {
  const kept = Object.entries(headers).filter(
    ([name, value]) => names.test(name) && typeof value !== 'object' && value !== undefined,
  );
  return Object.fromEntries(kept.map(([name, value]) => [name, String(value)]));
}

const Ttl = Type.Integer({ minimum: 1, maximum: limits.taskTtlMsMax });
const CallRequest = Type.Object({
  method: Type.Enum([...callMethods]),
  url: Type.String({ pattern: '^/' }),
  headers: mapOf(text()),
  body: bytes(callLimits.requestBytesMax),
  address: text(),
});
const CallAnswer = Type.Object({ status: whole(), headers: mapOf(text()), body: bytes(callLimits.answerBytesMax) });
export type CallAnswer = Type.Static<typeof CallAnswer>;

const declared = {
  name: 'hub',
  title: 'Hub',
  errors: hubErrors,
  operations: {
    /** Lists the inboxes, and the agents and inboxes that subscribe to `topic`. Urgent, since a scrape asks it. */
    inboxes: defineOperation({
      kind: 'query',
      runsOn: 'self',
      isUrgent: true,
      input: { topic: optional(Id) },
      output: Type.Object({
        inboxes: list(Type.Object({ agent: Id, isHere: flag(), topics: list(Id) })),
        subscribers: list(Id),
      }),
    }),
    /** Has a node answer a request to its own HTTP API. */
    nodeCall: defineOperation({
      kind: 'call',
      runsOn: 'target',
      isUrgent: true,
      isSentOnce: true,
      input: { node: Id, call: CallRequest, ttlMs: Ttl },
      output: CallAnswer,
    }),
  },
};

/**
 * Messages between containers and agents, and a proxy to nodes and containers. A message is a task for an inbox.
 *
 * Messages in the Raft log would load the leader and every disk, and one agent for all inboxes would load one node.
 */
export const hub: Module<typeof declared> = {
  ...declared,
  systemType: {
    name: inboxType,
    owns: isInbox,
    whyReserved: `those that begin with "${inboxType}" belong to the hub`,
    whyPinned: "it is a container's inbox",
    relay: {
      ttlMsDefault: hubLimits.ttlMsDefault,
      resolve: (cluster, to) => containersAt(cluster, to).map(({ id }) => inboxOf(id)),
      isOrphan,
    },
  },
  nodeCode: { reportsWork: true },
  start({ context, log, ask }) {
    const inboxes = new Inboxes(context, log, ask);
    const nodeCalls = new NodeCalls(context);
    return {
      handle: {
        inboxes: ({ topic }) => inboxes.list(topic),
        nodeCall: (input, { id, done }) => nodeCalls.serve(id, input, done),
      },
      targets: { nodeCall: ({ node }) => node },
      events: { callServed: ({ request, outcome }) => nodeCalls.onServed(request, outcome) },
      createOnUse: (agent) => inboxes.create(agent),
      tick: () => inboxes.tick(),
    };
  },
};
