import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import type { Asked } from '../../../../sim/world/world.ts';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';
const { fenceMs, hostSilentMs } = defaultSettings;
const bytes = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));
const valueOf = (outcome: Outcome | undefined): unknown =>
  outcome?.ok
    ? JSON.parse(new TextDecoder().decode((outcome as Outcome<'task'> & { ok: true }).result.value))
    : outcome;

/**
 * One agent without clients on three of seven nodes, none of which leads; `lag` has a replica that is disconnected from
 * its host for some tasks.
 */
class Scene {
  readonly cluster: Cluster;
  readonly marks: Marks;
  readonly host: string;
  readonly others: string[];
  readonly outside: string[] = [];
  #tasks = 0;

  /** `led`: whether the leader has a replica. */
  constructor(seed: string, led = false) {
    this.cluster = new Cluster(seed, { nodes: 7 }, { agents: 1, clients: 0, holders: 3 });
    const { world } = this.cluster;
    this.marks = new Marks(world);
    world.watch(this.marks);
    this.cluster.begin();
    // The first nodes are the first choice for replicas, so a later one should lead.
    while (!led && ['n1', 'n2'].includes(this.cluster.leader)) {
      const first = this.cluster.leader;
      world.crash(first);
      world.runFor(8_000);
      world.restart(first);
      this.cluster.settle();
    }
    const { leader } = this.cluster;
    for (const target of world.nodes.filter((node) => node !== leader)) {
      if (!this.ask({ type: 'migrate', agent, target }, leader).ok) throw world.failure(`no move to ${target}`);
      if (this.view().holders.includes(leader) === led) break;
    }
    for (let i = 0; i < 5; i++) this.task();
    world.runFor(3_000);
    const { holders, host } = this.view();
    this.host = host ?? '';
    // The leader first if it has a replica: it stays.
    this.others = holders.filter((node) => node !== host).sort((a) => (a === leader ? -1 : 1));
    this.outside.push(...world.nodes.filter((node) => !holders.includes(node)));
  }

  ask(operation: Operation, at = this.outside[0] ?? 'n1'): Outcome {
    return this.cluster.ask(at, operation);
  }

  begin(ttlMs = 5_000, at?: string): Asked {
    this.#tasks += 1;
    const task = { type: 'task' as const, agent, task: `mine-${this.#tasks}`, payload: bytes({ serial: this.#tasks }) };
    return this.cluster.world.request(at ?? this.outside[0] ?? this.cluster.leader, { ...task, ttlMs, priority: 0 });
  }

  task(ttlMs?: number): Outcome | undefined {
    const asked = this.begin(ttlMs);
    this.cluster.world.runUntil(() => asked.state !== 'waiting', 30_000, 'a task');
    return asked.outcome;
  }

  view(): AgentView {
    const outcome = this.ask({ type: 'agent', agent, consistency: 'leader' });
    if (!outcome.ok) throw this.cluster.world.failure(outcome.error.message);
    return outcome.result as AgentView;
  }

  stuck(lookEveryMs = 1_000): NonNullable<AgentView['stuck']> {
    let stuck: AgentView['stuck'];
    for (let i = 0; i < 60; i++) {
      stuck = this.view().stuck;
      if (stuck !== undefined && stuck.survivors.length > 0) return stuck;
      this.cluster.world.runFor(lookEveryMs);
    }
    throw this.cluster.world.failure('it is not said to be stuck');
  }

  told(kind: string) {
    return [...this.cluster.world.reports.values()].flat().filter((report) => report.kind === kind);
  }

  recover(epoch: number, sequence: number, from?: string): Outcome {
    return this.ask({ type: 'recoverAgent', agent, epoch, sequence, ...(from !== undefined && { from }) });
  }
}

describe('an agent that lost most of its replicas', () => {
  test('a recovery whose answer was lost is not reported as refused after the agent was deleted', () => {
    const scene = new Scene('lost');
    const { world, leader } = scene.cluster;
    for (const node of [scene.host, scene.others[1] ?? '']) {
      world.crash(node);
      world.gone.add(node);
    }
    const [{ epoch = 0, sequence = 0 } = {}] = scene.stuck().survivors;
    const entry = scene.outside.find((node) => node !== leader) ?? '';
    world.drop([[leader, entry]], 'the answer is lost');
    const asked = world.request(entry, { type: 'recoverAgent', agent, epoch, sequence });
    world.runFor(100);
    expect(scene.ask({ type: 'agent', agent }, leader)).toMatchObject({ result: { loss: { epoch, sequence } } });
    world.request(leader, { type: 'delete', agent, force: true });
    world.runFor(100);
    world.heal();
    world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
    expect(asked.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
  });

  test('the agent waits until an operator accepts the surviving state, which loses nothing if it was the last step', () => {
    const scene = new Scene('lost');
    const { world } = scene.cluster;
    const [kept = '', lost = ''] = scene.others;
    expect(scene.view().failures).toMatchObject({ holders: 3, disks: 1, unreachable: 1 });
    expect(scene.recover(1, 1)).toMatchObject({ ok: false, error: { code: 'agentNotStuck' } });
    for (const node of [scene.host, lost]) {
      world.crash(node);
      world.gone.add(node);
    }
    world.runFor(30_000);
    const stuck = scene.stuck();
    expect(stuck.missing.map(({ node }) => node).sort()).toEqual([scene.host, lost].sort());
    // The new host may have an older state from before.
    expect(stuck.survivors[0]?.node).toBe(kept);
    expect(scene.told('agentStuck').length).toBeGreaterThan(0);
    expect(scene.view().status).toBe('recovering');
    const [{ epoch, sequence }] = stuck.survivors as [(typeof stuck.survivors)[0]];
    expect(scene.recover(epoch, sequence + 1)).toMatchObject({ ok: false, error: { code: 'checkpointChanged' } });
    expect(scene.recover(epoch, sequence, scene.host)).toMatchObject({
      ok: false,
      error: { code: 'checkpointChanged' },
    });
    expect(scene.view().status).toBe('recovering');
    expect(stuck.last).toMatchObject({ epoch, sequence });
    // Its host reported every second, although the agent was idle.
    expect(stuck.last?.ageMs).toBeLessThan(3_000);
    expect(stuck.last?.idleMs).toBeGreaterThan(1_000);
    expect(scene.recover(epoch, sequence)).toMatchObject({
      ok: true,
      result: {
        from: kept,
        epoch,
        sequence,
        lost: 0,
        waits: { host: scene.host },
        knownAgeMs: stuck.last?.ageMs,
        text: expect.stringMatching(
          /^no acknowledged step is known to be lost, as known \d\.\d s before its host was missed; the agent had been idle for \d+\.\d s then/,
        ),
      },
    });
    expect(valueOf(scene.task(30_000))).toEqual({ total: 6 });
    expect(scene.view()).toMatchObject({ status: 'active', loss: { from: kept, epoch, sequence, lost: 0 } });
    expect(scene.view().stuck).toBeUndefined();
    expect(scene.told('agentRecovered').length).toBeGreaterThan(0);
  });

  test('the agent can continue from another survivor when the chosen one is lost as well', () => {
    const scene = new Scene('second loss');
    const { world } = scene.cluster;
    const [kept = '', other = ''] = scene.others;
    for (const node of [scene.host, other]) world.crash(node);
    world.runFor(30_000);
    const [chosen] = scene.stuck().survivors;
    expect(chosen?.node).toBe(kept);
    expect(scene.recover(chosen?.epoch ?? 0, chosen?.sequence ?? 0).ok).toBe(true);
    world.crash(kept);
    world.gone.add(kept);
    world.runFor(5_000);
    for (const node of [scene.host, other]) world.restart(node);
    world.runFor(10_000);
    const { missing, survivors } = scene.stuck();
    expect(missing.map(({ node }) => node)).toEqual([kept]);
    expect(survivors.map(({ node }) => node).sort()).toEqual([scene.host, other].sort());
    expect(scene.view().status, 'nothing is brought back unasked').toBe('recovering');
    const [next, last] = survivors;
    expect(scene.recover(next?.epoch ?? 0, next?.sequence ?? 0, next?.node).ok).toBe(true);
    world.crash(next?.node ?? '');
    world.gone.add(next?.node ?? '');
    world.runFor(10_000);
    expect(scene.stuck().survivors.map(({ node }) => node)).toEqual([last?.node]);
    expect(scene.recover(last?.epoch ?? 0, last?.sequence ?? 0).ok).toBe(true);
    world.runUntil(() => scene.view().status === 'active', 30_000, 'that it goes on');
    expect(valueOf(scene.task())).toEqual({ total: 6 });
  });

  test('the loss is reported, and a late return with later steps is reported and changes nothing', () => {
    const scene = new Scene('behind');
    const { world } = scene.cluster;
    const [behind = '', other = ''] = scene.others;
    const cut = [world.cut(scene.host, behind), world.cut(behind, scene.host)];
    for (let i = 0; i < 4; i++) expect(valueOf(scene.task())).toEqual({ total: 6 + i });
    world.runFor(2_000);
    expect(scene.view().failures?.text).toBe('1 of 3 holders is catching up: can take 0 failures now, 1 with a pause');
    for (const node of [scene.host, other]) world.crash(node);
    for (const each of cut) world.mend(each);
    world.runFor(30_000);
    const [{ epoch, sequence }] = scene.stuck().survivors as unknown as [{ epoch: number; sequence: number }];
    const outcome = scene.recover(epoch, sequence);
    expect(outcome).toMatchObject({ ok: true, result: { from: behind, lost: 4 } });
    expect(valueOf(scene.task(20_000))).toEqual({ total: 6 });
    for (const node of [scene.host, other]) world.restart(node);
    world.runFor(20_000);
    const leftovers = scene.told('agentLeftover');
    expect(new Set(leftovers.map(({ details }) => (details as { sequence: number }).sequence))).toEqual(
      new Set([sequence + 4]),
    );
    expect(valueOf(scene.task())).toEqual({ total: 7 });
    scene.cluster.settle();
  });

  test('the loss of the last seconds is reported, with the age of that information', () => {
    const scene = new Scene('busy');
    const { world } = scene.cluster;
    const [behind = '', other = ''] = scene.others;
    const cut = [world.cut(scene.host, behind), world.cut(behind, scene.host)];
    const steps: number[] = [];
    for (let i = 0; i < 40; i++) {
      expect(scene.task()).toMatchObject({ ok: true });
      steps.push(world.nowMs);
      world.runFor(100);
    }
    const diedMs = world.nowMs;
    for (const node of [scene.host, other]) world.crash(node);
    for (const each of cut) world.mend(each);
    world.runFor(30_000);
    const stuck = scene.stuck();
    const [{ epoch, sequence }] = stuck.survivors as unknown as [{ epoch: number; sequence: number }];
    const outcome = scene.recover(epoch, sequence);
    const { lost = 0, text } = (outcome as { result: { lost?: number; text: string } }).result;
    // One report a second, and some ms until it arrives.
    expect(lost).toBeGreaterThanOrEqual(steps.filter((atMs) => atMs < diedMs - 1_300).length);
    expect(lost).toBeLessThanOrEqual(steps.length);
    expect(text).toMatch(
      new RegExp(`^at least ${lost} acknowledged steps are lost, as known \\d\\.\\d s before its host was missed`),
    );
    const told = { lost, knownAgeMs: stuck.last?.ageMs };
    expect(scene.view().loss).toMatchObject(told);
    expect(scene.told('agentRecovered')[0]?.details).toMatchObject(told);
  });

  test('a former host that was only disconnected never answers for the agent again', () => {
    const scene = new Scene('cut off');
    const { world } = scene.cluster;
    const [kept = '', other = ''] = scene.others;
    const cut = world.partition([[scene.host, other]]);
    world.runFor(30_000);
    // These nodes would be enough to acknowledge the task, but hear no majority.
    const late = scene.begin(120_000, scene.host);
    const [survivor] = scene.stuck().survivors;
    expect(survivor?.node).toBe(kept);
    expect(late.state).toBe('waiting');
    expect(scene.recover(survivor?.epoch ?? 0, survivor?.sequence ?? 0)).toMatchObject({ ok: true });
    expect(valueOf(scene.task(20_000))).toEqual({ total: 6 });
    world.mend(cut);
    world.runUntil(() => late.state !== 'waiting', 60_000, 'the answer to the late task');
    // Whichever node answers it, the task is in all later states.
    expect(valueOf(late.outcome)).toEqual({ total: 7 });
    expect(valueOf(scene.task())).toEqual({ total: 8 });
    scene.cluster.settle();
  });

  test('the agent is not placed while its former host may still answer: eight seconds, and anew with each leader', () => {
    const scene = new Scene('cut off');
    const { world } = scene.cluster;
    const [kept = '', other = ''] = scene.others;
    world.partition([[scene.host, other]]);
    world.runFor(30_000);
    const [{ epoch, sequence }] = scene.stuck().survivors as unknown as [{ epoch: number; sequence: number }];
    const outcome = scene.recover(epoch, sequence);
    expect(outcome).toMatchObject({ ok: true, result: { from: kept, waits: { host: scene.host, leftMs: fenceMs } } });
    expect(scene.view().waits?.text).toMatch(
      /^it waits at most \d s until its previous host, .*, has certainly stopped/,
    );
    const placedMs = (): number | undefined => {
      const sinceMs = world.nowMs;
      world.runUntil(() => scene.view().waits === undefined, 60_000, 'the end of the wait');
      return world.nowMs - sinceMs;
    };
    world.runFor(fenceMs - 3_000);
    expect(scene.view().waits).toBeDefined();
    const { leader } = scene.cluster;
    world.crash(leader);
    world.runFor(5_000);
    world.restart(leader);
    scene.cluster.world.runUntil(() => scene.view().waits !== undefined, 5_000, 'the next leader');
    expect(placedMs()).toBeGreaterThan(1_000);
    expect(valueOf(scene.task(20_000))).toEqual({ total: 6 });
  });

  test('a former host with a slow clock still answers after the decision, but not once the agent is placed', () => {
    const scene = new Scene('cut off');
    const { world, leader } = scene.cluster;
    // Both count from the host's last reply, so with equal clocks the host stops before the loss is offered.
    world.host(scene.host).clock.setRate(0.8, world.nowMs);
    const away = [scene.host, scene.others[1] ?? ''];
    // The host hears the leader until just before the leader gives up on it.
    for (const node of away) world.cut(node, leader);
    world.runFor(hostSilentMs - 300);
    world.partition([away]);
    const [survivor] = scene.stuck(50).survivors;
    expect(scene.recover(survivor?.epoch ?? 0, survivor?.sequence ?? 0)).toMatchObject({ ok: true });
    const askFormerHost = (): Outcome | undefined => {
      const asked = scene.begin(100, scene.host);
      world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer of the former host');
      return asked.outcome;
    };
    expect(valueOf(askFormerHost())).toEqual({ total: 6 });
    // That task belongs to the accepted loss.
    expect(valueOf(scene.task(30_000))).toEqual({ total: 6 });
    expect(askFormerHost()).toMatchObject({ ok: false });
    expect([...scene.marks.hit.keys()]).toContain('old-host-answered-after-the-loss');
  });

  test('a deletion after the decision waits for the former host as well', () => {
    const scene = new Scene('cut off');
    const { world } = scene.cluster;
    const [, other = ''] = scene.others;
    world.partition([[scene.host, other]]);
    world.runFor(30_000);
    const [survivor] = scene.stuck().survivors;
    expect(scene.recover(survivor?.epoch ?? 0, survivor?.sequence ?? 0)).toMatchObject({ ok: true });
    const sinceMs = world.nowMs;
    expect(scene.ask({ type: 'delete', agent, force: true })).toMatchObject({ ok: true });
    expect(world.nowMs - sinceMs).toBeGreaterThanOrEqual(fenceMs);
  });

  test('the agent continues at once when its former host confirms the decision', () => {
    const scene = new Scene('old host is there');
    const { world } = scene.cluster;
    for (const node of scene.others) {
      world.crash(node);
      world.gone.add(node);
    }
    world.runFor(30_000);
    const stuck = scene.stuck();
    expect(stuck.survivors[0]?.node).toBe(scene.host);
    const [{ epoch, sequence }] = stuck.survivors as unknown as [{ epoch: number; sequence: number }];
    expect(scene.recover(epoch, sequence)).toMatchObject({ ok: true });
    const sinceMs = world.nowMs;
    expect(valueOf(scene.task(20_000))).toEqual({ total: 6 });
    expect(world.nowMs - sinceMs).toBeLessThan(2_000);
  });

  test('the next leader also reports the agent, without the extent of the loss', () => {
    const scene = new Scene('next leader', true);
    const { world } = scene.cluster;
    const [leader = '', kept = ''] = scene.others;
    expect(leader).toBe(scene.cluster.leader);
    for (const node of [scene.host, leader]) world.crash(node);
    world.runFor(10_000);
    const [survivor] = scene.stuck().survivors;
    expect(survivor?.node).toBe(kept);
    const outcome = scene.recover(survivor?.epoch ?? 0, survivor?.sequence ?? 0);
    expect(outcome).toMatchObject({ ok: true, result: { from: kept } });
    expect(outcome.ok && (outcome.result as { lost?: number }).lost).toBe(undefined);
    scene.cluster.settle();
  });
});
