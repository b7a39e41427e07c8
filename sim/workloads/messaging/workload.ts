import { readOutputs } from '../../../node/agents/tasks/agent-outputs.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { TaskOperation } from '../../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Plan } from '../../faults/plan.ts';
import type { Actor } from '../../harness/actor.ts';
import { settleWithinMs } from '../../harness/run.ts';
import type { Workload } from '../../harness/workload.ts';
import { desk } from './desk.ts';
import type { DeskSettings } from './desks.ts';
import { Desks } from './desks.ts';

/** The monotonic clock and the wall clock of each node, ms. */
interface Clocks {
  clockMs(node: NodeId): number;
  wallMs(node: NodeId): number;
}

type Ask = Pick<TaskOperation, 'task' | 'payload' | 'ttlMs' | 'retry'>;

/** Tolerance for times that are sent as whole ms. */
const slackMs = 2;

/**
 * The time to live of a message counts from the step that sends it. No host of the sender gives the receiver time beyond
 * that deadline, by its own wall clock. `anytime-task-in-time` then holds the receiver to the time that it was given.
 */
export class MessageInTime implements Checker {
  readonly name = 'anytime-message-in-time';
  readonly #clocks: Clocks;
  /**
   * Deadlines by the wall clock of the host that ran the sending task, by the content of the message. The latest counts,
   * since the task may run again when its step is lost.
   */
  readonly #untilMs = new Map<string, number>();
  /**
   * The least that each node's wall clock was ahead of its monotonic clock. A host converts a deadline once, and need
   * not notice that its wall clock is set forward or its machine is suspended afterwards.
   */
  readonly #aheadMsMin = new Map<NodeId, number>();
  /** Nodes with the messages that they got from another node. They count the time from its arrival. */
  readonly #relayed = new Set<string>();
  /** The messages that an operator has asked to retry, which takes their deadlines away. */
  readonly #retried = new Set<string>();
  /**
   * The cut of a backup delays messages inside their node, as a slow network would, and no message shows when a node's
   * hold ends. So nothing is judged after the first backup has begun.
   */
  #mayBeHeld = false;

  constructor(clocks: Clocks) {
    this.#clocks = clocks;
  }

  started(node: NodeId): void {
    this.#aheadMsMin.delete(node);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'request' && event.operation.type === 'backupBegin') this.#mayBeHeld = true;
    if (event.type === 'request' && event.operation.type === 'task' && event.operation.retry)
      this.#retried.add(event.operation.task);
    if (this.#mayBeHeld) return;
    const wallMs = this.#clocks.wallMs(node);
    const aheadMs = wallMs - this.#clocks.clockMs(node);
    if (aheadMs < (this.#aheadMsMin.get(node) ?? Number.POSITIVE_INFINITY)) this.#aheadMsMin.set(node, aheadMs);
    if (event.type === 'message' && event.message.type === 'forward') {
      const ask = messageIn(event.message);
      if (ask !== undefined) this.#relayed.add(`${node} ${ask.task}`);
    }
    if (event.type !== 'taskRan' || event.outputs === undefined) return;
    const outputs = readOutputs(event.outputs);
    if (typeof outputs === 'string') return;
    for (const { task, ttlMs = Number.POSITIVE_INFINITY } of outputs.send) {
      const content = JSON.stringify(task);
      this.#untilMs.set(content, Math.max(wallMs + ttlMs, this.#untilMs.get(content) ?? 0));
    }
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (this.#mayBeHeld) return;
    const ask = messageIn(message);
    // A request has 1 ms at least, also when its time has just run out.
    if (ask === undefined || ask.ttlMs <= 1 || this.#relayed.has(`${node} ${ask.task}`)) return;
    if (this.#retried.has(ask.task)) return;
    const untilMs = this.#untilMs.get(fromBytes(ask.payload));
    const aheadMs = this.#aheadMsMin.get(node);
    if (untilMs === undefined || aheadMs === undefined) return;
    const beyondMs = this.#clocks.clockMs(node) + aheadMs + ask.ttlMs - untilMs;
    if (beyondMs <= slackMs) return;
    const what = `${node} sent ${ask.task} with ${ask.ttlMs} ms to live`;
    throw new Violation(this.name, `${what}, which end ${beyondMs.toFixed(0)} ms after its deadline`);
  }
}

/** The message between agents that a node sends to its receiver or to a relay. An operator's retry has its own time. */
function messageIn(message: Message): Ask | undefined {
  const operation = message.type === 'forward' ? decodeOperation(message.body.operation, modules) : undefined;
  const forwarded = operation?.type === 'task' ? operation : undefined;
  const ask = message.type === 'taskAsk' ? message.body : forwarded;
  return ask?.task.startsWith('~m:') && !ask.retry ? ask : undefined;
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Agents that send by type, by key and by topic; none when omitted. */
    desks?: DeskSettings;
  }
}

/** Agents that send messages and set timers. */
export const messagingWorkload: Workload<(Actor & { load: Desks }) | undefined> = {
  draw({ random }) {
    const desks = drawDesks(random.fork('desks'));
    return desks && { desks };
  },
  agentCount: ({ desks }) => (desks ? desks.desks + desks.booths : 0),
  // Hosts forget deleted senders soon, to see that they forget no others. A copy of a message may outlive the run, so
  // this is safe only without the workloads that delete or replace an agent that has sent messages.
  adapt({ random, isOrdinary }, plan) {
    const deletesSenders = plan.namesakes || plan.backups || plan.disaster || plan.registrants;
    if (!isOrdinary || deletesSenders || !random.fork('senders').chance(0.5)) return plan;
    return { ...plan, settings: { ...plan.settings, sendersGoneMs: 2_000 } };
  },
  programs: () => ({ desk, booth: desk }),
  start(cluster) {
    const { world, plan } = cluster;
    if (plan.desks === undefined) return undefined;
    const load = new Desks(world, plan.desks, cluster);
    const clockMs = (node: NodeId): number => world.clockMs(node);
    const wallMs = (node: NodeId): number => world.host(node).clock.wallMs(world.nowMs);
    return {
      load,
      checkers: plan.desks.optionsChance ? [new MessageInTime({ clockMs, wallMs })] : [],
      judge: () => load.judge(settleWithinMs),
    };
  },
};

/** Restores the real `sendersGoneMs`, for a plan that gets parts which delete or move senders. */
export function withoutShortSenderMemory(plan: Plan): Plan {
  const { sendersGoneMs, ...settings } = plan.settings ?? {};
  return sendersGoneMs === undefined ? plan : { ...plan, settings };
}

/** Draws the desks, which only half of the runs have, since they make a run longer. */
function drawDesks(random: Random): DeskSettings | undefined {
  if (random.chance(0.5)) return undefined;
  return {
    desks: random.pick([1, 2, 3]),
    booths: random.pick([2, 3]),
    clients: random.pick([1, 2]),
    holders: random.pick([1, 2, 3, 3]),
    thinkMsMax: random.pick([400, 1_500]),
    optionsChance: random.fork('message options').pick([0, 0.5]),
    areGroup: random.fork('group').chance(0.4),
    changesGroup: true,
  };
}
