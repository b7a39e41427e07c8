import type { Report } from '../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { Settings } from '../../../node/kernel/model/settings.ts';
import { backlogBytesMin } from '../../../node/kernel/wire/flow-control.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Program } from '../../engine/program.ts';
import type { Random } from '../../engine/random.ts';
import { dropping, type Workload } from '../../harness/workload.ts';
import { deploymentOf, RetryingClient, retried } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

/** What is large: a command for the log, a task's payload, its result, the state that it writes, or a state that is read. */
const kinds = ['command', 'payload', 'result', 'step', 'read'] as const;

export interface BurstSettings {
  kind: (typeof kinds)[number];
  /** Number of requests, which are all sent at once. */
  count: number;
  /** Size of each command, payload, result or state. */
  bytes: number;
  /** A node's bandwidth is this times the number of the other nodes. */
  bytesPerMsPerPeer: number;
}

/** The checker that judges a burst. */
export interface BurstChecker extends Checker {
  begin(term: number): void;
  /** `necessaryBytes`: the size of the requests' data, once for each node that has to get it. */
  end(sentBytes: number, necessaryBytes: number): void;
}

const type = 'heavy';
const agentCount = 24;
const holders = 3;
const countMax = 1_000;
const bytesMax = 2 * 1024 * 1024;
/** Time for the repairs after a deployment, and for the copies that no answer waits for, ms. */
const settleMs = 2_000;

function drawBurst(random: Random): BurstSettings {
  const kind = random.pick(kinds);
  // The smaller size is within the limits on values and results. A replica fetches a state of the larger one in chunks.
  const isChunked = kind === 'step' && random.chance(0.5);
  const size = isChunked ? { count: agentCount, bytes: 400_000 } : { count: random.pick([48, 96]), bytes: 60_000 };
  // 12 and 40 Mbit/s.
  return { kind, ...size, bytesPerMsPerPeer: random.pick([1_500, 1_500, 5_000]) };
}

const isBurst = (burst: BurstSettings | null): boolean =>
  burst !== null &&
  kinds.includes(burst.kind) &&
  Number.isInteger(burst.count) &&
  burst.count <= countMax &&
  burst.bytes <= bytesMax &&
  burst.bytesPerMsPerPeer > 0;

/** The settings without those limits on sizes that suit small states only: large ones would take minutes. */
function withRealSizes(settings: Partial<Settings> = {}): Partial<Settings> {
  const isSize = (name: string): boolean => /Bytes|^consensusLimits$|^operationTimeoutMs$/.test(name);
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !isSize(name)));
}

/** A large JSON text that has no part in common with that of another name. */
function largeText(name: string, bytes: number): Uint8Array {
  let text = '';
  while (text.length < bytes) text += `${name} at ${text.length} `.repeat(20);
  return toBytes(`"${text.slice(0, bytes - 2)}"`);
}

const nothing = toBytes('null');

const programFor = ({ kind, bytes }: BurstSettings): Program => ({
  start({ agent }, stored) {
    const state = stored ?? (kind === 'read' ? largeText(agent, bytes) : nothing);
    return {
      state,
      handle: (payload) => ({
        ok: true,
        value: kind === 'result' ? largeText(fromBytes(payload), bytes) : nothing,
        state: kind === 'step' ? largeText(fromBytes(payload), bytes) : state,
      }),
    };
  },
});

/** Narrows the connections of the healthy cluster and sends it many large requests at once, at the end of a run. */
export class Burst {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: BurstSettings;
  readonly #random: Random;
  readonly #checker: BurstChecker;

  constructor(world: World, ledger: Ledger, settings: BurstSettings, checker: BurstChecker) {
    this.#checker = checker;
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('burst');
    world.install(type, programFor(settings));
    world.watch(this.#checker);
  }

  run(withinMs: number): void {
    const world = this.#world;
    const { kind, count, bytes, bytesPerMsPerPeer } = this.#settings;
    const nodes = world.running.filter((node) => this.#ledger.members.has(node));
    if (kind !== 'command') this.#deploy(withinMs);
    const bytesPerMs = bytesPerMsPerPeer * Math.max(1, nodes.length - 1);
    const entryNode = this.#random.pick(nodes);
    world.act('phase', 'world', `${entryNode} gets ${count} large requests (${kind}); a node sends ${bytesPerMs} kB/s`);
    for (const node of nodes) world.network.throttle(node, { bytesPerMs, backlogBytesMin });
    const bytesBefore = world.network.traffic.bytes;
    const replicasBefore = new Set(this.#replicas());
    this.#checker.begin(this.#ledger.term);

    const requests = Array.from({ length: count }, (_, at) => world.request(entryNode, this.#operation(at, withinMs)));
    const isAnswered = (): boolean => requests.every(({ outcome }) => outcome !== undefined);
    world.runUntil(isAnswered, withinMs, 'an answer to every request of the burst', this.#checker.name);
    world.runFor(settleMs);

    try {
      for (const { outcome } of requests)
        if (outcome?.ok === false) throw new Violation(this.#checker.name, `a large request: ${outcome.error.message}`);
      const receivers = { command: nodes.length, payload: 1, result: holders, step: holders - 1, read: 1 }[kind];
      // The leader may still improve the replicas that it chose around a broken link, and each new one needs the state.
      const copies = kind === 'read' ? this.#replicas().filter((replica) => !replicasBefore.has(replica)).length : 0;
      this.#checker.end(world.network.traffic.bytes - bytesBefore, (count * receivers + copies) * bytes);
    } catch (error) {
      throw world.failure(String(error), error);
    }
    for (const node of nodes) world.network.throttle(node, undefined);
  }

  /** Names each pair of an agent of the burst and one of its replicas. */
  #replicas(): string[] {
    return [...this.#ledger.agents].flatMap(([id, agent]) =>
      agent.type === type ? (agent.active?.holders.map((node) => `${id} ${node}`) ?? []) : [],
    );
  }

  #deploy(withinMs: number): void {
    const world = this.#world;
    const client = new RetryingClient({
      world,
      random: this.#random,
      askedAgain: retried,
      entryNodes: () => undefined,
    });
    client.ask(deploymentOf(type, agentCount, holders), () => {});
    const areActive = (): boolean =>
      [...this.#ledger.agents.values()].filter((agent) => agent.type === type && agent.active).length === agentCount;
    world.runUntil(areActive, withinMs, 'that the agents of the burst run', this.#checker.name);
    world.runFor(settleMs);
  }

  #operation(at: number, ttlMs: number): Operation {
    const { kind, bytes } = this.#settings;
    const agent = `${type}-${1 + (at % agentCount)}`;
    if (kind === 'command') return { type: 'kvPut', key: type, value: largeText(String(at), bytes) };
    if (kind === 'read') return { type: 'state', agent, ttlMs };
    const payload = kind === 'payload' ? largeText(String(at), bytes) : toBytes(String(at));
    return { type: 'task', agent, task: `burst-${at}`, payload, ttlMs };
  }
}

/** Allowance for headers, for the gossip beside a burst, and for a few repetitions, as a factor on the necessary bytes. */
const overheadMax = 1.5;

/**
 * A burst of large requests on narrow connections is no failure. No node is suspected, the leader stays, and little is
 * sent twice: repetitions of messages that are only queued would congest the connections further.
 */
export class StableUnderLoad implements BurstChecker {
  readonly name = 'eventually-stable-under-load';
  /** The term at the start of the burst; undefined outside it. */
  #term: number | undefined;

  begin(term: number): void {
    this.#term = term;
  }

  reported(node: NodeId, { kind, details }: Report): void {
    if (this.#term === undefined) return;
    if (kind === 'nodeSuspected') this.#fail(`${node} suspects the healthy node ${details['node']}`);
    if (kind === 'leaderElected' && Number(details['term']) > this.#term)
      this.#fail(`${details['leader']} replaces a healthy leader (${details['reason']})`);
  }

  end(sentBytes: number, necessaryBytes: number): void {
    this.#term = undefined;
    if (sentBytes > overheadMax * necessaryBytes)
      this.#fail(`the nodes send ${sentBytes} bytes where ${necessaryBytes} are necessary`);
  }

  #fail(what: string): never {
    throw new Violation(this.name, `during a burst of large requests, ${what}`);
  }
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Large requests on narrow connections at the end; none when omitted. */
    burst?: BurstSettings;
  }
}

export const burstWorkload: Workload = {
  adapt(draw, plan) {
    const random = draw.random.fork('burst');
    const hasCapacity = plan.agentsMax >= 100 && !plan.fillers && plan.settings?.agentQueueMax === undefined;
    if (!draw.isOrdinary || !hasCapacity || plan.disaster || !random.chance(0.6)) return plan;
    return { ...plan, settings: withRealSizes(plan.settings), burst: drawBurst(random) };
  },
  validate: ({ burst }) => ({ burst: burst === undefined || isBurst(burst) }),
  simplifications: dropping('burst'),
  start(cluster) {
    const {
      world,
      plan: { burst },
      ledger,
    } = cluster;
    return (
      burst && { epilogue: () => new Burst(world, ledger, burst, new StableUnderLoad()).run(cluster.settleTimeoutMs) }
    );
  },
};
