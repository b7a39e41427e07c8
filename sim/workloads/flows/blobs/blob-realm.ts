import type { CodeRows } from '../../../../node/agents/model/code-rows.ts';
import type { ShardLimits } from '../../../../node/features/blobs/protocol.ts';
import type { Shard } from '../../../../node/features/blobs/shard.ts';
import type { ShardClient } from '../../../../node/features/blobs/shard-client.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import type { ProgramHost } from '../../../engine/program.ts';
import type { World } from '../../../world/world.ts';
import { ExecutorRealm } from '../executor.ts';
import { CompleteSweeps } from './checkers.ts';
import type { NodeBorder, Settled } from './code.ts';

/** The world's side of the realm in which all shards and all nodes' clients run. */
export class BlobRealm {
  /** Replaces the time to live of the queries of sweeps. */
  sweepTtlMs: number | undefined;
  readonly #world: World;
  readonly #realm: ExecutorRealm;
  readonly #clients = new Map<NodeId, ShardClient>();
  /** Calls from the realm wait until it is left, so that no promise can catch a violation. */
  readonly #calls: (() => void)[] = [];
  #count = 0;

  /** `code`: the bundle of `../code.ts`. */
  constructor(world: World, code: string) {
    this.#world = world;
    this.#realm = new ExecutorRealm(code);
  }

  /** Only the shard's sweeps use promises, so its methods may be called from the world. */
  createShard(agent: string, rows: CodeRows, host: ProgramHost, limits: Partial<ShardLimits>): Shard {
    const world = this.#world;
    const later = (afterMs: number, run: () => void): (() => void) => {
      let planned: typeof run | undefined = run;
      host.later(afterMs, () => planned && this.#enter(planned));
      return () => (planned = undefined);
    };
    const process = world.host(host.node).runner;
    const sweeps = new CompleteSweeps(agent);
    const border = this.#borderAt(host.node, (operation, done) => {
      sweeps.asked(operation);
      world.request(host.node, this.#withSweepTtl(operation), ({ outcome }) => {
        if (!outcome || world.host(host.node).runner !== process) return;
        sweeps.answered(operation, outcome);
        later(0, () => done(outcome));
      });
    });
    return this.#realm.entry.blobs.createShard(agent, rows, { ...border, later }, limits);
  }

  /** Calls a method of the node's client. The call fails if the node ends meanwhile. */
  call<T>(node: NodeId, method: (client: ShardClient) => Promise<T>, done: (settled: Settled<T>) => void): void {
    const client = this.#clients.get(node) ?? this.#createClient(node);
    this.#clients.set(node, client);
    const onSettled = (settled: Settled<T>): void => void this.#calls.push(() => done(settled));
    this.#enter(() => this.#realm.entry.blobs.settle(method(client), onSettled));
  }

  #withSweepTtl(operation: Operation): Operation {
    const ttlMs = this.sweepTtlMs;
    return operation.type === 'query' && ttlMs !== undefined ? { ...operation, ttlMs } : operation;
  }

  #createClient(node: NodeId): ShardClient {
    const lost: Outcome = refusal(errors.outcomeUnknown({ what: 'request' }));
    const border = this.#borderAt(node, (operation, done) =>
      this.#world.request(node, operation, ({ outcome = lost }) => this.#enter(() => done(outcome))),
    );
    return this.#realm.entry.blobs.createClient(border);
  }

  #borderAt(node: NodeId, ask: NodeBorder['ask']): NodeBorder {
    return {
      monotonicMs: () => this.#world.clockMs(node),
      unique: () => `b${++this.#count}`,
      ask: (operation, done) => void this.#calls.push(() => ask(ofTheWorld(operation), done)),
    };
  }

  #enter(piece: () => void): void {
    this.#realm.run(piece);
    for (const call of this.#calls.splice(0)) call();
  }
}

/** The bytes of a realm are no instance of the world's `Uint8Array`. */
const ofTheWorld = (operation: Operation): Operation =>
  operation.type === 'task' ? { ...operation, payload: new Uint8Array(operation.payload) } : { ...operation };
