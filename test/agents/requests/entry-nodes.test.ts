import { describe, expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { standalone } from '../../../node/agents/model/federation.ts';
import { type EntryNodeAnswers, EntryNodes } from '../../../node/agents/requests/entry-nodes.ts';
import { SitesState } from '../../../node/features/sites/state.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { AgentTasksView } from '../../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { decodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { Message, MessageOf } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { RpcNode } from '../../kernel/rpc/rpc-node.ts';

/** Three entry nodes, of which n1 is the agent's host; the test plays the host's tasks and the network. */
class Cluster {
  readonly names = ['n1', 'n2', 'n3'];
  readonly requests = new Map<string, RpcNode>();
  readonly contexts: { nowMs: number }[] = [];
  readonly cut = new Set<string>();
  /** Lost messages. */
  isLost = (_message: Message): boolean => false;
  /** Nodes without a connection. */
  readonly away = new Set<string>();
  /** Tasks that came to the host, by the node that sent them. The host answers none by itself. */
  readonly given = new Map<string, string>();
  readonly recorded: string[] = [];
  view: AgentTasksView = {
    running: { task: 't1', forMs: 3 },
    waiting: 0,
    first: [],
    setAside: [],
    setAsideCount: 0,
    meanTaskMs: 1,
  };
  #queue: { from: string; to: string; message: Message }[] = [];

  constructor() {
    const instance = {
      assignment: {},
      tasks: () => this.view,
      cancel: (task: string, done: (was: unknown) => void, waitsElsewhere = false) => {
        if (this.recorded.includes(task)) done({ ok: true, was: 'cancelled' });
        else if (waitsElsewhere) {
          this.recorded.push(task);
          done({ ok: true, was: 'waiting' });
        } else done({ ok: false, error: agentErrors.taskUnknown({ agent: 'a', task }) });
        return true;
      },
    };
    for (const self of this.names) {
      const context = {
        self,
        start: `${self}-1`,
        boot: 1,
        nowMs: 0,
        settings: defaultSettings,
        out: this.#outOf(self),
      };
      this.contexts.push(context);
      const members = new Map(this.names.map((node) => [node, { profile: { name: `node-${node.slice(1)}` } }]));
      const isConnected = (node: string) => !this.away.has(self) && !this.away.has(node);
      const connected = () => this.names.filter((node) => node !== self && isConnected(node));
      const alive = () => this.names.map((node) => ({ node }));
      const parts = {
        context,
        log: {
          mayLead: () => self === 'n1',
          leader: 'n1',
          state: {
            slices: { sites: new SitesState() },
            federation: standalone,

            agents: new Map([['a', { placement: { host: 'n1' } }]]),
            members,
            alive,
            isAlive: () => true,
          },
        },

        hosting: { get: () => (self === 'n1' ? instance : undefined) },
        peers: { isConnected, canReach: isConnected, reachable: connected, unreached: { onNeeded: () => {} } },
        submitHere: ({ task }: MessageOf<'taskAsk'>) => void this.given.set(task, self),
      };
      this.requests.set(self, new RpcNode(parts));
    }
  }

  #outOf(from: string) {
    const send = (to: string, message: Message): unknown => this.#queue.push({ from, to, message });
    return { send, sendUrgent: send, cluster: 'c' };
  }

  /** Everything arrives except messages from and to disconnected nodes. */
  settle(): void {
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      const { from, to, message } = next;
      if (this.cut.has(from) || this.cut.has(to) || this.isLost(message)) continue;
      if (message.type === 'forward') this.requests.get(to)?.rpc.server.onForward(from, message.body);
      if (message.type === 'answer') this.requests.get(to)?.rpc.onAnswer(from, message.body);
      if (message.type === 'taskAsk') this.given.set(message.body.task, from);
    }
  }

  /** The host has done a task. */
  answer(task: string): void {
    const answer = { agent: 'a', task, ok: true, value: new Uint8Array(), refusal: '' };
    this.requests.get(this.given.get(task) ?? '')?.host.tasks.onAnswer('n1', answer);
    this.settle();
  }

  pass(ms: number): void {
    for (const context of this.contexts) context.nowMs += ms;
    for (const requests of this.requests.values()) requests.tick();
    this.settle();
  }

  /** Asks an entry node; the outcome appears as soon as it is known. */
  ask(entryNode: string, operation: Operation): Outcome[] {
    const outcomes: Outcome[] = [];
    this.requests.get(entryNode)?.rpc.ask(operation, (outcome) => void outcomes.push(outcome));
    this.settle();
    return outcomes;
  }

  task(entryNode: string, task: string, key = 'k'): Outcome[] {
    return this.ask(entryNode, { type: 'task', agent: 'a', task, payload: new Uint8Array(), ttlMs: 60_000, key });
  }

  list(entryNode: string): Outcome[] {
    return this.ask(entryNode, { type: 'tasks', agent: 'a', ttlMs: 5_000 });
  }

  cancel(entryNode: string, task: string): Outcome[] {
    return this.ask(entryNode, { type: 'taskCancel', agent: 'a', task, ttlMs: 5_000 });
  }
}

const codeOf = (outcome: Outcome | undefined): unknown => (outcome?.ok === false ? outcome.error.code : outcome?.ok);

describe('a task that waits for its key at its entry node', () => {
  test('the task is listed, whichever node is asked', () => {
    const cluster = new Cluster();
    for (const task of ['t1', 't2', 't3']) cluster.task('n2', task);
    cluster.task('n1', 'u1', 'other');
    cluster.task('n1', 'u2', 'other');
    expect([...cluster.given.keys()]).toEqual(['t1', 'u1']);
    for (const entryNode of cluster.names) {
      const [outcome] = cluster.list(entryNode);
      expect(outcome).toMatchObject({ ok: true, result: { waiting: 3, silent: 0, running: { task: 't1' } } });
      const { first } = (outcome as unknown as { result: AgentTasksView }).result;
      expect(first.map(({ task, key, doorName }) => [task, key, doorName])).toEqual([
        ['u2', 'other', 'node-1'],
        ['t2', 'k', 'node-2'],
        ['t3', 'k', 'node-2'],
      ]);
    }
  });

  test('the task is listed once if it reached the host meanwhile', () => {
    const cluster = new Cluster();
    for (const task of ['t1', 't2', 't3']) cluster.task('n2', task);
    cluster.view = { ...cluster.view, waiting: 1, first: [{ task: 't2', priority: 5, key: 'k' }] };
    expect(cluster.list('n3')[0]).toMatchObject({ result: { waiting: 2, first: [{ task: 't2' }, { task: 't3' }] } });
  });

  test('the list says that the tasks of a silent entry node are missing', () => {
    const cluster = new Cluster();
    cluster.task('n2', 't1');
    cluster.task('n2', 't2');
    cluster.cut.add('n2');
    const outcomes = cluster.list('n1');
    cluster.pass(400);
    expect(outcomes).toEqual([]);
    cluster.pass(200);
    expect(outcomes[0]).toMatchObject({ ok: true, result: { waiting: 0, silent: 1 } });
  });

  test('the task can be cancelled through any node, and its caller is told at once', () => {
    for (const entryNode of ['n1', 'n2', 'n3']) {
      const cluster = new Cluster();
      cluster.task('n2', 't1');
      const second = cluster.task('n2', 't2');
      const third = cluster.task('n2', 't3');
      expect(cluster.cancel(entryNode, 't2')).toMatchObject([{ ok: true, result: { task: 't2', was: 'waiting' } }]);
      expect(cluster.recorded).toEqual(['t2']);
      expect(second.map(codeOf)).toEqual(['taskCancelled']);
      expect(third).toEqual([]);
      // The tasks behind it continue in their order.
      expect([...cluster.given.keys()]).toEqual(['t1']);
      cluster.answer('t1');
      expect([...cluster.given.keys()]).toEqual(['t1', 't3']);
    }
  });

  test('an unknown task is reported as unknown', () => {
    const cluster = new Cluster();
    cluster.task('n2', 't1');
    expect(cluster.cancel('n3', 't9').map(codeOf)).toEqual(['taskUnknown']);
    expect(cluster.recorded).toEqual([]);
  });

  test('the task is not reported as unknown while an entry node that may have it does not answer', () => {
    const cluster = new Cluster();
    const second = [cluster.task('n2', 't1'), cluster.task('n2', 't2')][1];
    cluster.cut.add('n2');
    const outcomes = cluster.cancel('n1', 't2');
    cluster.pass(600);
    expect(outcomes).toEqual([]);
    cluster.cut.delete('n2');
    for (let i = 0; i < 10; i++) cluster.pass(100);
    expect(outcomes.map(codeOf)).toEqual([true]);
    expect(second?.map(codeOf)).toEqual(['taskCancelled']);
  });

  test('the task is cancelled before it reaches the host', () => {
    const cluster = new Cluster();
    const first = cluster.task('n2', 't1');
    expect(cluster.cancel('n1', 't1').map(codeOf)).toEqual([true]);
    expect(cluster.recorded).toEqual(['t1']);
    expect(first.map(codeOf)).toEqual(['taskCancelled']);
    // A later answer of the host belongs to no request.
    cluster.answer('t1');
    expect(first).toHaveLength(1);
  });

  test('the task is not reported as cancelled before its entry node knows, however long that takes', () => {
    const cluster = new Cluster();
    const second = [cluster.task('n2', 't1'), cluster.task('n2', 't2')][1];
    cluster.isLost = (message) =>
      message.type === 'forward' &&
      (decodeOperation(message.body.operation, modules) as { cancelled?: boolean }).cancelled === true;
    const outcomes = cluster.cancel('n1', 't2');
    expect(cluster.recorded).toEqual(['t2']);
    for (let i = 0; i < 20; i++) cluster.pass(100);
    expect([outcomes, second]).toEqual([[], []]);
    cluster.isLost = () => false;
    for (let i = 0; i < 10; i++) cluster.pass(100);
    expect(outcomes).toMatchObject([{ ok: true, result: { task: 't2' } }]);
    expect(second?.map(codeOf)).toEqual(['taskCancelled']);
    cluster.answer('t1');
    expect([...cluster.given.keys()]).toEqual(['t1']);
  });

  test('the task is not reported as unknown while an entry node that may have it is disconnected', () => {
    const cluster = new Cluster();
    const second = [cluster.task('n2', 't1'), cluster.task('n2', 't2')][1];
    cluster.away.add('n2');
    const outcomes = cluster.cancel('n1', 't2');
    cluster.pass(600);
    expect(outcomes).toEqual([]);
    expect(cluster.list('n1')).toMatchObject([{ result: { silent: 1 } }]);
    cluster.away.delete('n2');
    for (let i = 0; i < 10; i++) cluster.pass(100);
    expect(outcomes.map(codeOf)).toEqual([true]);
    expect(second?.map(codeOf)).toEqual(['taskCancelled']);
  });

  test('the task is not reported as unknown when too many questions are pending to ask the entry nodes', () => {
    const cluster = new Cluster();
    const second = [cluster.task('n2', 't1'), cluster.task('n2', 't2')][1];
    cluster.cut.add('n2');
    for (let i = 0; i < 64; i++) cluster.list('n1');
    cluster.cut.delete('n2');
    const outcomes = cluster.cancel('n1', 't2');
    expect(outcomes).toEqual([]);
    for (let i = 0; i < 20; i++) cluster.pass(100);
    expect(outcomes.map(codeOf)).toEqual([true]);
    expect(second?.map(codeOf)).toEqual(['taskCancelled']);
  });
});

describe("an entry node's report of waiting tasks", () => {
  const listed = { task: 't2', priority: 5, key: 'k' };
  test.each<[string, object, unknown[], number]>([
    ['is taken', { agent: 'a', waiting: 1, first: [listed] }, [{ ...listed, door: 'n2' }], 0],
    ['is taken but for what is no task', { agent: 'a', waiting: 3, first: [null, { task: 7 }, listed] }, [listed], 0],
    ['is cut', { agent: 'a', waiting: 500, first: Array(500).fill(listed) }, Array(100).fill(listed), 0],
    ['is nothing when it is of another agent', { agent: 'b', waiting: 1, first: [listed] }, [], 1],
    ['is nothing without a number', { agent: 'a', waiting: -1, first: [listed] }, [], 1],
    ['is nothing without a list', { agent: 'a', waiting: 1, first: 'none' }, [], 1],
  ])('a report %s', (_what, result, first, silent) => {
    const { sent, heard, entryNodes } = asking();
    entryNodes.ask('a', '', (said) => void heard.push(said));
    entryNodes.onAnswer('n2', sent[0] ?? '', { ok: true, result } as Outcome);
    expect(heard).toMatchObject([{ tasks: first.length === 0 ? [] : [{ node: 'n2' }], silent }]);
    expect(heard[0]?.tasks[0]?.first ?? []).toMatchObject(
      first.map((each) => ({ task: (each as typeof listed).task })),
    );
  });

  test('a report for an earlier start of the asking node is ignored', () => {
    const [before, after] = [asking('s1'), asking('s2')];
    for (const { entryNodes, heard } of [before, after]) entryNodes.ask('a', 't2', (said) => void heard.push(said));
    after.entryNodes.onAnswer('n2', before.sent[0] ?? '', { ok: true, result: { agent: 'a', waiting: 0, first: [] } });
    expect(after.heard).toEqual([]);
  });
});

/** The entry-node part of n1, which is connected to n2 and started under that name. */
function asking(start = 's1') {
  const [sent, heard] = [[] as string[], [] as EntryNodeAnswers[]];
  const sendUrgent = (_to: string, { body }: { body: { request: string } }) => void sent.push(body.request);
  const context = { self: 'n1', start, boot: 1, nowMs: 0, out: { sendUrgent } } as unknown as Context;
  const entryNodes = new EntryNodes(context, {
    peers: { reachable: () => ['n2'], isConnected: () => true },
    hops: { to: (node) => node },
    alive: () => ['n1', 'n2'],
    here: ({ agent }) => ({ agent, waiting: 0, first: [] }),
  });
  return { sent, heard, entryNodes };
}
