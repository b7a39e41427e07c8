import type { AgentView, Operation } from '../../../node/kernel/interface/operation.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Program } from '../../engine/program.ts';
import type { Random } from '../../engine/random.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import { holderOf } from '../../oracle/written.ts';
import type { World } from '../../world/world.ts';
import { deploymentOf } from '../deployment.ts';
import { PatientClient, ttlMs } from '../patient-client.ts';
import { retried } from '../retried.ts';

const name = 'eventually-room';
const bulk = 'bulk';
const lookMs = 250;
/** Shares of a node's room. The ballast leaves enough for the small states of the other clients, but not for `bulk`. */
const shares = { ballast: 0.75, bulk: 0.3 };

/** An agent whose state of `bytes` never changes. */
const padded = (bytes: number): Program => ({
  start(_context, stored) {
    const state = stored ?? toBytes(JSON.stringify('x'.repeat(bytes)));
    return { state, handle: () => ({ ok: true, value: toBytes('null'), state }) };
  },
});

/**
 * Fills some nodes up to `heldBytesMax` with agents of ballast, and deploys the agent `bulk`, whose state fits only on
 * the other nodes. This is the last phase of a run: the other checks expect every holder to take every state.
 */
export class StateFiller {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #withinMs: number;
  readonly #random: Random;
  readonly #client: PatientClient;

  constructor(world: World, ledger: Ledger, { heldBytesMax = limits.heldBytesMax }: Quotas, withinMs: number) {
    this.#world = world;
    this.#ledger = ledger;
    this.#withinMs = withinMs;
    this.#random = world.random.fork('state filler');
    const askedAgain = new Set([...retried, 'agentUnplaceable'] as const);
    this.#client = new PatientClient({ world, random: this.#random, askedAgain, entryNodes: () => undefined });
    for (const [type, share] of Object.entries(shares)) world.install(type, padded(share * heldBytesMax));
  }

  run(): void {
    const world = this.#world;
    const nodes = this.#random.shuffle(world.running.filter((node) => this.#ledger.members.has(node)));
    const holders = this.#random.pick([3, 3, 5].filter((count) => count <= Math.max(3, nodes.length)));
    // The nodes with room are a majority of the holders, so that the agent can run.
    const roomyMin = Math.floor(holders / 2) + 1;
    if (nodes.length < holders) return;
    const roomy = nodes.slice(0, roomyMin + this.#random.below(nodes.length - roomyMin));
    const full = nodes.slice(roomy.length);
    world.act('phase', 'world', `${full.join(', ')} are filled, so that a further large state does not fit`);
    for (const node of full) this.#deploy('ballast', `ballast-${node}`, 1, node);
    this.#deploy(bulk, bulk, holders, roomy[0] as NodeId);
    this.#expect(full, () => this.#whatLacks(Math.min(holders, roomy.length)));
    if (roomy.length >= holders) return;
    const isShown = (): boolean => this.#failuresText().includes('without room');
    this.#expect(full, () => (isShown() ? undefined : `the view of ${bulk} names no full holder`));
    for (const node of full) this.#ask({ type: 'delete', agent: `ballast-${node}`, force: true });
    this.#expect([], () => this.#whatLacks(holders));
  }

  /** Deploys an agent to a node, and waits until it has done a task. */
  #deploy(type: string, agent: string, holders: number, node: NodeId): void {
    const constraints = { affinities: [{ kind: 'node', to: node, weight: 100, required: true } as const] };
    this.#ask({ ...deploymentOf(type, 1, holders), name: agent, request: `deploy-${agent}`, constraints });
    this.#ask({ type: 'task', agent, task: 'first', payload: toBytes('null'), ttlMs });
  }

  #hasState(node: NodeId): boolean {
    const record = this.#world.host(node).disk.read(keys.holder(bulk));
    return record !== undefined && holderOf(record).epoch > 0;
  }

  /** Undefined once `count` holders have the state of `bulk` on disk. */
  #whatLacks(count: number): string | undefined {
    const found = this.#ledger.agents.get(bulk)?.active?.holders.filter((node) => this.#hasState(node)).length ?? 0;
    return found >= count ? undefined : `${found} holders have the state of ${bulk}, though ${count} have room`;
  }

  #failuresText(): string {
    return (this.#ask({ type: 'agent', agent: bulk, consistency: 'leader' }) as AgentView).failures?.text ?? '';
  }

  /** Waits until nothing is wrong. Meanwhile none of the nodes `full` may get the state of `bulk`. */
  #expect(full: readonly NodeId[], whatIsWrong: () => string | undefined): void {
    const world = this.#world;
    for (const endMs = world.nowMs + this.#withinMs; ; world.runFor(lookMs)) {
      const overfull = full.find((node) => this.#hasState(node));
      if (overfull !== undefined) this.#fail(`${overfull} has the state of ${bulk}, though that exceeds heldBytesMax`);
      const wrong = whatIsWrong();
      if (wrong === undefined) return;
      if (world.nowMs >= endMs) this.#fail(`after ${this.#withinMs} ms, ${wrong}`);
    }
  }

  #ask(operation: Operation): unknown {
    const outcome = this.#client.awaitOutcome(operation, this.#withinMs, name);
    // A repeated deletion is refused if an earlier one took effect.
    if (!outcome.ok && operation.type !== 'delete')
      this.#fail(`${operation.type} was refused: ${outcome.error.message}`);
    return outcome.ok ? outcome.result : undefined;
  }

  #fail(what: string): never {
    throw this.#world.failure(what, new Violation(name, what));
  }
}
