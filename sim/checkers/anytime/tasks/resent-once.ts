import type { EffectOf, Write } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { resultWritesIn } from '../../../oracle/results-on-disk.ts';
import { operationIn } from './retry-has-age.ts';

/** The age that a retry reports omits its time in the network, ms. After a longer transit it may look like a new request. */
const transitMsMax = 900;

/** What a node has seen of a client's task. */
interface Seen {
  arrivals: number;
  /** The latest time at which the task was first sent, by the ages with which it arrived; infinite after one without. */
  firstSentMs: number;
  /** The node's first run of the task in the latest epoch in which it ran it. */
  run?: { epoch: number; atMs: number; isDone: boolean };
}

/**
 * A host does not run a task again that it has done itself, if only the entry node has sent it again: by its age, the
 * host answers `outcomeUnknown` once the result is forgotten. `ForgottenResults` excuses every repeat after that many
 * steps, since a client's new request, a duplicate of the first try, or a try at the next host may take effect again.
 */
export class ResentOnce implements Checker {
  readonly name = 'anytime-resent-once';
  readonly #clockMs: (node: NodeId) => number;
  /** By node, agent and task. */
  readonly #tasks = new Map<string, Seen>();
  /** Nodes that may also have got a task from home or a site, in frames that this checker does not read. */
  readonly #linked = new Set<NodeId>();

  constructor(clockMs: (node: NodeId) => number) {
    this.#clockMs = clockMs;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'linkFrame') this.#linked.add(node);
    if (event.type === 'message' && event.message.type === 'taskAsk') {
      const { agent, task, retry, sentBeforeMs } = event.message.body;
      // An operator's retry of a dead-lettered task is meant to run it again.
      this.#arrived(node, agent, task, retry === '' ? sentBeforeMs : undefined);
    }
    const operation = operationIn(event);
    if (operation?.type === 'task') this.#arrived(node, operation.agent, operation.task, undefined);
  }

  #arrived(node: NodeId, agent: string, task: string, ageMs: number | undefined): void {
    // Messages and timers do not depend on the deduplication window.
    if (task.startsWith('~')) return;
    const key = `${node} ${agent} ${task}`;
    let seen = this.#tasks.get(key);
    if (seen === undefined) this.#tasks.set(key, (seen = { arrivals: 0, firstSentMs: Number.NEGATIVE_INFINITY }));
    seen.arrivals += 1;
    const firstSentMs = ageMs === undefined ? Number.POSITIVE_INFINITY : this.#clockMs(node) - ageMs;
    seen.firstSentMs = Math.max(seen.firstSentMs, firstSentMs);
  }

  decided(node: NodeId, { agent, task, epoch }: EffectOf<'runTask'>): void {
    const seen = this.#tasks.get(`${node} ${agent} ${task}`);
    if (seen === undefined || this.#linked.has(node)) return;
    const { run } = seen;
    if (run?.epoch !== epoch) {
      seen.run = { epoch, atMs: this.#clockMs(node), isDone: false };
      // This run uses up the only arrival. Of several, one may still wait at this node.
      if (seen.arrivals === 1) seen.firstSentMs = Number.NEGATIVE_INFINITY;
    } else if (run.isDone && seen.firstSentMs <= run.atMs + transitMsMax) {
      const what = `${node} runs ${task} of ${agent} again in epoch ${epoch}`;
      throw new Violation(this.name, `${what}, though its age says that it may have been done`);
    }
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, result } of resultWritesIn(writes)) {
      if (result === undefined || result.tries !== undefined || result.aside !== undefined) continue;
      const run = this.#tasks.get(`${node} ${agent} ${result.task}`)?.run;
      if (run !== undefined) run.isDone = true;
    }
  }
}
