import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { reserveBytes } from '../../engine/disk.ts';
import { Random } from '../../engine/random.ts';
import type { Strike } from '../../faults/catalog.ts';
import type { Actor } from '../../harness/actor.ts';
import { ttlMs } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import { KeeperClient, type KeeperTask, markingTask, resultIn, taskFor } from './keeper.ts';

/** Another program fills a disk into its reserve, and frees it later. */
export type Filling = Omit<Strike, 'kind'> & { kind: 'filledDisk' };

const [sender, receiver] = ['alarm', 'bell'];
const lookMs = 500;

/**
 * Fills disks during the faults, while the checkers of the other clients see that nothing acknowledged is lost.
 *
 * Checks `eventually-full-disks`: with all disks near their end a new task is refused and has no effect, timers and
 * messages go on, and the task is done once there is room.
 */
export class FullDisks implements Actor {
  readonly #world: World;
  readonly #fillings: readonly Filling[];
  readonly #withinMs: () => number;
  readonly #client: KeeperClient;
  readonly #filled = new Set<NodeId>();

  constructor(world: World, fillings: readonly Filling[], withinMs: () => number) {
    this.#world = world;
    this.#fillings = fillings;
    this.#withinMs = withinMs;
    this.#client = new KeeperClient(world, world.random.fork('full disks'), 'eventually-full-disks', () => undefined);
  }

  disturb(untilMs: number): void {
    const world = this.#world;
    for (const { atMs, lastsMs, draw } of this.#fillings.filter(({ atMs }) => world.nowMs + atMs < untilMs))
      world.timeline.after(atMs, () => {
        const random = new Random(`filling ${draw}`);
        const node = random.pick(world.nodes);
        this.#fill(node, random.between(0.1, 1));
        world.timeline.after(Math.min(lastsMs, untilMs - world.nowMs), () => this.#free(node));
      });
  }

  #fill(node: NodeId, shareOfReserve: number): void {
    this.#filled.add(node);
    this.#world.act('fault', node, 'another program fills its disk into the reserve');
    this.#world.host(node).disk.fill(Math.floor(shareOfReserve * reserveBytes));
  }

  #free(node: NodeId): void {
    if (!this.#filled.delete(node)) return;
    this.#world.act('mend', node, 'its disk has room again');
    this.#world.host(node).disk.fill(3 * reserveBytes);
  }

  epilogue(): void {
    const world = this.#world;
    const client = this.#client;
    const ask = (operation: Operation) => client.outcomeOf(sender, operation, this.#withinMs());
    world.act('phase', 'world', 'all disks come near their end');
    for (const agent of [sender, receiver]) client.deploy(agent, 3);
    client.awaitOutcomes(this.#withinMs());
    for (const agent of [sender, receiver]) ask(markingTask(agent, 'before'));
    for (const node of world.nodes) this.#fill(node, 0.5);

    let task = '';
    this.#await('a new task is refused', () => {
      task = `new-${Math.round(world.nowMs)}`;
      // A client that retries would wait for room.
      const asked = world.request(world.running[0] as NodeId, markingTask(sender, task));
      world.runUntil(() => asked.state !== 'waiting', this.#withinMs(), 'an answer', 'eventually-answered');
      return asked.outcome?.ok === false && asked.outcome.error.code === 'diskFull';
    });

    const ring: KeeperTask = { calls: [], send: [{ to: receiver, task: { calls: [['put', 'rung', 'yes', 1]] } }] };
    const wind = taskFor(sender, 'wind', { calls: [], timers: [{ name: 'ring', afterMs: 1_500, task: ring }] });
    if (!ask({ ...wind, priority: limits.taskPriorityMax }).ok)
      client.fail('a task of the highest priority is refused');
    this.#await('a timer fires and its message arrives', () => {
      const outcome = ask({ type: 'rows', agent: receiver, key: 'rung', ttlMs });
      return outcome.ok && (outcome.result as Results['rows']).rows.length === 1;
    });

    for (const node of world.nodes) this.#free(node);
    this.#await('the refused task is done', () => {
      // Another id, since that of the refused task would return a result that it may have.
      const outcome = ask(taskFor(sender, `look-${Math.round(world.nowMs)}`, { calls: [['get', task]] }));
      if (outcome.ok && resultIn(outcome.result).reads[0] !== null) client.fail(`${task} was refused and took effect`);
      return outcome.ok && ask(markingTask(sender, task)).ok;
    });
  }

  #await(what: string, holds: () => boolean): void {
    const world = this.#world;
    const withinMs = this.#withinMs();
    for (const endMs = world.nowMs + withinMs; !holds(); world.runFor(lookMs))
      if (world.nowMs >= endMs) this.#client.fail(`it takes more than ${withinMs} ms until ${what}`);
  }
}
