import type { Effect, EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { EventCode } from '../../node/kernel/model/event-codes.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer, WorldAct } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { World } from '../world/world.ts';
import { agentMarks, branchMarks, moveMarks, placementMarks, stateMarks } from './agents.ts';
import { clusterMarks } from './cluster.ts';
import type { Details, Observation, Observations } from './observations.ts';
import { raftMarks } from './raft.ts';
import { MarkTable, Scene } from './table.ts';
import { quotaMarks, taskMarks, Windows } from './tasks.ts';

/** Returns a function for the names of observations of one sort. It composes each name once, not for each observation. */
function namesOf<Sort extends string>(sort: Sort): <Type extends string>(type: Type) => `${Sort} ${Type}` {
  const names = new Map<string, string>();
  return <Type extends string>(type: Type) => {
    let name = names.get(type);
    if (name === undefined) names.set(type, (name = `${sort} ${type}`));
    return name as `${Sort} ${Type}`;
  };
}

const sentOf = namesOf('sent');
const receivedOf = namesOf('received');
const eventOf = namesOf('event');
const effectOf = namesOf('effect');

/** The marks of runs of the whole node. */
export const marks = new MarkTable(
  raftMarks,
  clusterMarks,
  agentMarks,
  moveMarks,
  placementMarks,
  branchMarks,
  stateMarks,
  taskMarks,
  quotaMarks,
);

/**
 * Counts how often a run reached each of the marks. These are "sometimes" assertions over many runs (Antithesis), whereas
 * a checker asserts "always". The class observes the world and changes nothing in it.
 */
export class Marks implements Observer {
  readonly outlastsCluster = true;
  /** Number of hits of each mark, without the marks that were not hit. */
  readonly hit = new Map<string, number>();
  readonly #scene: Scene;
  readonly #windows = new Windows();
  /** By observation, so that an observation costs only the questions about it. */
  readonly #rules: ReadonlyMap<string, MarkTable['rules']>;
  readonly #subjectRules: ReadonlyMap<string, MarkTable['subjectRules']>;

  constructor(world: World, table = marks) {
    this.#scene = new Scene(world);
    this.#rules = Map.groupBy(table.rules, ({ observation }) => observation);
    this.#subjectRules = Map.groupBy(table.subjectRules, ({ observation }) => observation);
  }

  #see<K extends Observation>(what: K, node: NodeId, it: Observations[K], peer?: NodeId): void {
    const scene = this.#scene;
    scene.node = node;
    scene.peer = peer;
    const rules = this.#rules.get(what);
    const subjectRules = this.#subjectRules.get(what);
    // There are no questions about most observations.
    if (rules === undefined && subjectRules === undefined) return;
    for (const { mark, ask } of rules ?? []) {
      if (ask(it as never, scene)) this.hit.set(mark, (this.hit.get(mark) ?? 0) + 1);
    }
    const subjects = subjectRules?.flatMap(({ ask }) => ask(it as never, scene) || []) ?? [];
    if (subjects.length > 0) scene.remember(what, it, subjects);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId | undefined): void {
    if (type !== 'appendRequest') return this.#see(sentOf(type), node, body, to);
    if (body.leader !== '') return this.#see('relayed', node, body, to);
    this.#see('sent appendRequest', node, body, to);
    this.#scene.onAppend(body);
    if (to !== undefined && body.entries.length > 0)
      this.#see('in flight', node, this.#windows.sent(node, to, body), to);
  }

  happened(node: NodeId, event: Event): void {
    this.#see(eventOf(event.type), node, event);
    if (event.type !== 'message' && event.type !== 'gossip') return;
    if (event.message.type === 'appendReply') this.#windows.answered(node, event.from, event.message.body);
    this.#see(receivedOf(event.message.type), node, event.message.body, event.from);
  }

  did(node: NodeId, effect: Effect): void {
    this.#see(effectOf(effect.type), node, effect);
  }

  reported(node: NodeId, report: EffectOf<'report'>['report']): void {
    const { ledger } = this.#scene;
    const { index, kind } = report;
    if (index > ledger.index || index === 0) {
      const details = report.details as unknown as Details;
      this.#see(kind as EventCode, node, details);
      this.#scene.remember(kind as EventCode, details, [details.agent ?? details.node ?? details.type ?? node]);
    }
    ledger.reported(node, report);
  }

  ended(node: NodeId): void {
    this.#see('ended', node, node);
    if (this.#scene.leader === node) this.#see('leader ended', node, node);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    this.#see('durable', node, writes);
  }

  replicaChanged(node: NodeId, change: ReplicaChange): void {
    this.#see('replica changed', node, change);
  }

  started(node: NodeId, wiped: boolean): void {
    this.#see('started', node, { wiped });
    this.#scene.ledger.started(node);
  }

  acted(act: WorldAct): void {
    this.#see('acted', act.node, act);
    if (act.kind === 'fault' && this.#scene.leader === act.node) this.#see('leader struck', act.node, act);
  }

  asked(node: NodeId, _request: string, operation: Operation): void {
    this.#see('asked', node, { operation });
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    this.#see('answered', node, { operation, outcome });
  }
}
