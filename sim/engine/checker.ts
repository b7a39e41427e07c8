import type { Effect, EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { ReplicaChange } from './replica-logs.ts';

/** An action of the world: on a node, or on the network or its users when `node` is `world`. */
export interface WorldAct {
  kind: 'fault' | 'mend' | 'phase';
  node: NodeId | 'world';
  text: string;
}

/**
 * Observes a world from outside: messages sent, batches written to disk, effects carried out. A checker throws a
 * `Violation` at the very step that breaks an invariant.
 */
export interface Observer {
  /** The observer checks no invariant, and is kept when a forced recovery creates a new cluster. */
  readonly outlastsCluster?: true;
  /** A node sent a message to another node or, without `to`, by gossip. */
  sent?(node: NodeId, cluster: string, message: Message, to: NodeId | undefined): void;
  /** An event is about to be passed to a node. */
  happened?(node: NodeId, event: Event): void;
  /** A node decided to run a task: at once, or after the tasks that its agent instance already has. */
  decided?(node: NodeId, effect: EffectOf<'runTask'>): void;
  /** A node decided on an effect that has to wait for its earlier writes, such as a write, a report or an exit. */
  queued?(node: NodeId, effect: Effect): void;
  /** The agent's code on a node began a task. */
  began?(node: NodeId, agent: string, task: string): void;
  /** An effect of a node was carried out: for example, a reply was sent, or an instance was started. */
  did?(node: NodeId, effect: Effect): void;
  /** A batch of writes is durable. `read` returns the value of a key on the disk after the batch. */
  durable?(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void;
  /** A record of a replica is durable. The disk has the whole batch already, and `durable` follows. */
  replicaChanged?(node: NodeId, change: ReplicaChange): void;
  reported?(node: NodeId, report: EffectOf<'report'>['report']): void;
  /** A process started on a node. `wiped`: its disk was empty. */
  started?(node: NodeId, wiped: boolean): void;
  /** The process of a node ended, by itself or by a fault. */
  ended?(node: NodeId): void;
  acted?(act: WorldAct): void;
  /** A user sends an operation to a node. */
  asked?(node: NodeId, request: string, operation: Operation, requester?: string): void;
  /** A user received the outcome of an operation. */
  answered?(node: NodeId, request: string, operation: Operation, outcome: Outcome): void;
}

export interface Checker extends Observer {
  readonly name: string;
  /** Checks, after the run has ended and settled, the invariants that can be checked only then. */
  finish?(): void;
}

/** An invariant was broken. */
export class Violation extends Error {
  readonly checker: string;

  constructor(checker: string, what: string) {
    super(`${checker}: ${what}`);
    this.name = 'Violation';
    this.checker = checker;
  }
}

type Hook = Exclude<keyof Observer, 'outlastsCluster'>;
type Callback<H extends Hook> = NonNullable<Observer[H]>;
type Callbacks = { readonly [H in Hook]-?: Callback<H>[] };

/** Callbacks of the observers of a world by hook, in order of registration: most steps concern few observers. */
export class Observers implements Callbacks {
  readonly sent: Callback<'sent'>[] = [];
  readonly happened: Callback<'happened'>[] = [];
  readonly decided: Callback<'decided'>[] = [];
  readonly queued: Callback<'queued'>[] = [];
  readonly began: Callback<'began'>[] = [];
  readonly did: Callback<'did'>[] = [];
  readonly durable: Callback<'durable'>[] = [];
  readonly replicaChanged: Callback<'replicaChanged'>[] = [];
  readonly reported: Callback<'reported'>[] = [];
  readonly started: Callback<'started'>[] = [];
  readonly ended: Callback<'ended'>[] = [];
  readonly acted: Callback<'acted'>[] = [];
  readonly asked: Callback<'asked'>[] = [];
  readonly answered: Callback<'answered'>[] = [];
  readonly #lasting: Observer[] = [];

  constructor(observers: readonly Observer[]) {
    for (const observer of observers) this.add(observer);
  }

  /** Removes all observers but those that outlast a cluster. */
  dismiss(): void {
    for (const hook of Object.keys(this) as Hook[]) this[hook].length = 0;
    for (const observer of this.#lasting.splice(0)) this.add(observer);
  }

  add(observer: Observer): void {
    if (observer.outlastsCluster) this.#lasting.push(observer);
    for (const hook of Object.keys(this) as Hook[]) {
      const callback = observer[hook] as ((...args: unknown[]) => void) | undefined;
      if (callback !== undefined) (this[hook] as unknown[]).push(callback.bind(observer));
    }
  }
}

/**
 * A failed run, with its seed and the last events of the nodes. `cause` is the violation, or the error that was thrown.
 */
export class WorldFailure extends Error {
  /** Virtual time, ms. */
  readonly atMs: number;

  constructor(message: string, atMs: number, cause: unknown) {
    super(message, { cause });
    this.name = 'WorldFailure';
    this.atMs = atMs;
  }
}

/** A scenario's script refers to something that does not exist, such as an unknown node. This is not a violation. */
export class ScenarioMistake extends Error {
  override readonly name = 'ScenarioMistake';
}
