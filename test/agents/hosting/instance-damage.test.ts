import { expect, test } from 'vitest';
import { Instance } from '../../../node/agents/hosting/instance.ts';
import { changeBetween } from '../../../node/agents/model/state-change.ts';
import { kindOf } from '../../../node/agents/model/task.ts';
import { noOutputs } from '../../../node/agents/tasks/agent-outputs.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { type Rows, RowsDamaged } from '../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { emptyReplicas, instanceEvents } from './instance-parts.ts';

/** Tables of which one read fails. */
class FailingRows extends MemoryRows {
  readsLeft = Number.POSITIVE_INFINITY;
  onDamage = (): void => {};

  override rows(table: string): Rows {
    const read = (): Rows => {
      if (this.readsLeft-- !== 0) return super.rows(table);
      this.onDamage();
      throw new RowsDamaged('a page has another checksum');
    };
    return { get: (key) => read().get(key), scan: (range, reverse) => read().scan(range, reverse) };
  }
}

/** An agent with one replica, whose code sends a message in each task. */
class Stage {
  readonly context = nodeContext();
  readonly tables = new FailingRows();
  readonly replicas = emptyReplicas(this.context, this.tables);
  /** All that has left the instance, in order, and the damage. */
  readonly left: string[] = [];
  readonly instance: Instance;
  #total = 0;

  constructor() {
    const { context, left } = this;
    const events = instanceEvents({
      answer: ({ task }, { refusal }) => void left.push(`${refusal || 'answer'} ${task}`),
      ask: () => void left.push('message'),
      resolve: () => ['b'],
      relinquish: (_agent, _epoch, reason) => void left.push(`given up: ${reason}`),
    });
    const push = context.out.push.bind(context.out);
    context.out.push = (effect) => {
      if (effect.type === 'runTask') left.push(`run ${effect.task}`);
      push(effect);
    };
    this.tables.onDamage = () => void left.push('damage');
    const placed = { epoch: 3, holders: ['n1'], previousReplicas: undefined, planned: false };
    this.instance = new Instance(
      context,
      this.replicas,
      { agent: 'a', agentType: 't', source: '', created: 1, ...placed },
      events,
    );
    this.instance.begin();
    this.instance.onStarted(toBytes('0'));
    this.settle();
    this.instance.onActive();
  }

  settle(): void {
    const { out } = this.context;
    out.runCompletions();
    this.instance.sendMail();
    const effects = out.take();
    for (const effect of effects) {
      if (effect.type === 'persist') out.persisted(effect.id);
      if (effect.type === 'writeRows') this.replicas.onRowsWritten(this.tables.write(effect.writes));
      if (effect.type === 'runTask') this.#run(effect.task);
    }
    if (effects.length > 0) this.settle();
  }

  #run(task: string): void {
    const update = changeBetween(toBytes(`${this.#total}`), toBytes(`${++this.#total}`));
    const outputs = toBytes(JSON.stringify({ ...noOutputs, send: [{ to: 'b', task: 1, key: `k${this.#total}` }] }));
    this.instance.onRan({ task, ok: true, value: toBytes('1'), update, outputs });
  }

  submit(task: string): void {
    const rest = { key: '', retry: '', progress: false, priority: 5, deadlineMs: 1e9, origin: 'n1' };
    this.instance.submit({ task, kind: kindOf(task), payload: toBytes('1'), ...rest });
    this.settle();
  }

  /** Moves the steps so far into the table, so that reads go there. */
  fold(): void {
    for (let round = 0; round < 2; round++) {
      this.context.nowMs += defaultSettings.foldAfterMs;
      this.replicas.tick();
      this.settle();
    }
  }
}

/** What leaves the instance for a task when its read of this number meets damage. */
function withDamage(task: string, read: number): Stage {
  const stage = new Stage();
  stage.submit('done');
  stage.fold();
  stage.left.length = 0;
  stage.tables.readsLeft = read;
  stage.submit(task);
  return stage;
}

test.each([
  ['new', ['run new', 'answer new', 'message']],
  ['~m:b:7-1-0-0', ['run ~m:b:7-1-0-0', 'answer ~m:b:7-1-0-0', 'message']],
  ['done', ['answer done']],
])('whichever read for the task "%s" meets damage, nothing leaves but its refusal', (task, whenSound) => {
  const sound = withDamage(task, 1_000);
  const reads = 1_000 - sound.tables.readsLeft;
  expect(sound.left).toEqual(whenSound);
  expect(reads).toBeGreaterThan(0);
  for (let read = 0; read < reads; read++) {
    const { left, instance } = withDamage(task, read);
    const after = left.slice(left.indexOf('damage') + 1);
    const refused = left.slice(0, -after.length).includes(`answer ${task}`) ? [] : [`agentNotReady ${task}`];
    expect(after.toSorted(), `read ${read}`).toEqual([...refused, 'given up: its rows on this node are damaged']);
    expect(instance.hasEnded).toBe(true);
  }
});
