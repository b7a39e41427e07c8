import { describe, expect, test } from 'vitest';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type RowWriter, unlessDamaged } from '../../../node/lib/rows/rows.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { Random } from '../../../sim/engine/random.ts';
import { listed, ModelRows } from '../../lib/rows/model.ts';
import { agent, Group, type Host, type Machine } from './group.ts';

const put =
  (n: number, byte = 1) =>
  (to: RowWriter) =>
    to.put(`row${String(n).padStart(4, '0')}`, new Uint8Array(40).fill(byte));

function fill(group: Group, host: Host, count: number, byte = 1): void {
  for (let n = 0; n < count; n++) {
    host.step(put(n, byte));
    group.settle();
  }
}

/** An agent on n1 with that many rows, which all three replicas have folded. */
function started(rows: number, settings: ConstructorParameters<typeof Group>[0] = {}) {
  const group = new Group(settings);
  const host = group.place(group.machines.n1);
  group.settle();
  fill(group, host, rows);
  group.run(3_000);
  group.delivered.length = 0;
  return { group, host, ...group.machines };
}

const entriesOn = ({ records }: Machine): number => [...records.keys()].filter((key) => key.startsWith('step/')).length;
const copiedBytes = ({ delivered }: Group): number =>
  delivered.reduce((sum, { message }) => sum + (message.type === 'statePiece' ? message.body.writes.length : 0), 0);

function losePage({ tables }: Machine, share = 0.5): void {
  const pages = tables.pages.keysIn({ from: '\x01', to: '\x02' });
  const page = pages[Math.floor(share * pages.length)];
  if (page !== undefined) tables.pages.records.delete(page);
}

describe('the log of a replica', () => {
  test('is folded into its table and leaves the disk, after which an idle agent sends nothing', () => {
    const { group, n1, n2, n3 } = started(100);
    for (const machine of [n1, n2, n3])
      expect([listed(machine.tables.rows(agent)).length, entriesOn(machine)]).toEqual([100, 0]);
    group.run(60_000);
    expect(group.delivered).toEqual([]);
  });

  test('has one entry for all steps of a turn, which take one message to each replica', () => {
    const { group, host, n2 } = started(1);
    for (const n of [1, 2, 3]) host.step(put(n));
    group.settle();
    expect([group.count('replicate'), entriesOn(n2), host.replication.durableSequence()]).toEqual([2, 1, 4]);
  });

  test('drops a tail that no majority had, which never reaches its table', () => {
    const { group, host, n1, n2 } = started(100);
    group.away.add('n1');
    fill(group, host, 30, 2);
    group.run(5_000);
    expect(listed(n1.tables.rows(agent))).toEqual(n2.stored);
    group.place(n2);
    group.run(1_000);
    group.away.clear();
    group.run(3_000);
    expect([n1.stored, host.phase, group.count('stateFetch')]).toEqual([n2.stored, 'ended', 0]);
  });

  test('counts a step of many entries only when it has the last one', () => {
    const { group, host, n2, n3 } = started(1);
    host.step((to) => Array.from({ length: 200 }, (_, n) => put(n, 2)(to)));
    group.settle(() => entriesOn(n2) > 0);
    group.away.add('n1');
    const next = group.place(n2);
    group.run(2_000);
    expect([next.phase, next.sequence, n2.stored?.length, n3.stored?.length]).toEqual(['active', 1, 1, 1]);
  });
});

describe('a recovery', () => {
  test('on a surviving replica reads no row, and gets a missing step with the seal', () => {
    const { group, host, n2, n3 } = started(200);
    group.away.add('n2');
    fill(group, host, 1, 2);
    group.away.clear();
    group.away.add('n1');
    for (const { tables } of [n2, n3]) tables.rows = () => expect.unreachable('a row was read');
    const next = group.place(n2);
    group.settle(() => next.phase === 'active');
    expect([next.phase, next.sequence, group.count('seal'), group.count('stateFetch')]).toEqual(['active', 201, 1, 0]);
  });

  test('sends a new replica nothing more while the epoch waits for its activation', () => {
    const { group, host, n2, n4 } = started(1);
    fill(group, host, 1, 2);
    group.away.add('n1');
    group.delivered.length = 0;
    const next = group.place(n2, ['n2', 'n3', 'n4']);
    group.placement = undefined;
    group.run(5_000);
    expect([next.phase, n4.stored]).toEqual(['copying', n2.stored]);
    // One for n3. For n4 one that finds out what it has, and one with the rows.
    expect(group.count('replicate')).toBe(3);
  });

  test('serves before the third replica has its copy', () => {
    const { group, n2, n4 } = started(200);
    group.away.add('n1');
    const next = group.place(n2, ['n2', 'n3', 'n4']);
    group.settle(() => next.phase === 'active');
    expect(n4.stored).toBeUndefined();
    group.run(1_000);
    expect(n4.stored).toEqual(n2.stored);
  });

  test('on a node without a replica copies the rows, and goes on with another source if the first one dies', () => {
    const { group, n3, n4 } = started(200);
    const next = group.place(n4, ['n4', 'n2', 'n3']);
    group.settle(() => group.count('statePiece') === 3);
    group.away.add(group.delivered.findLast(({ message }) => message.type === 'statePiece')?.from ?? '');
    group.run(5_000);
    expect([next.phase, n4.stored?.length]).toEqual(['active', 200]);
    expect(n4.stored).toEqual(n3.stored);
  });

  test('counts a replica that is being copied as sealed, if it never had more than the survivor', () => {
    const { group, host, n2, n3 } = started(200);
    group.away.add('n3');
    fill(group, host, 200, 2);
    group.run(2_000);
    group.away.clear();
    group.run(2_000, () => n3.store.open(agent).needsCopy);
    group.away.add('n1');
    group.settle();
    expect(n3.stored).toBeUndefined();
    const next = group.place(n2, ['n2', 'n3']);
    group.run(5_000);
    expect([next.phase, next.sequence, n3.stored]).toEqual(['active', 400, n2.stored]);
  });

  test('waits if only a replica that has lost its rows once had the acknowledged steps', () => {
    const { group, host, n1, n2, n3 } = started(200);
    group.away.add('n3');
    fill(group, host, 200, 2);
    group.run(3_000);
    group.away.clear();
    group.away.add('n1');
    n2.tables = new MemoryRows();
    n2.restart();
    const next = group.place(n3);
    group.run(20_000);
    expect(next.phase).toBe('sealing');
    group.away.clear();
    group.run(5_000);
    expect([next.phase, next.sequence, n2.stored]).toEqual(['active', 400, n1.stored]);
  });
});

describe('a copy', () => {
  test('is not needed by a replica that lags a little, even if the others have folded the steps', () => {
    const { group, host, n1, n3 } = started(200);
    group.away.add('n3');
    fill(group, host, 5, 2);
    group.run(3_000);
    group.away.clear();
    group.run(1_000);
    expect([n3.stored, group.count('stateFetch')]).toEqual([n1.stored, 0]);
  });

  test('sends only the ranges that differ', () => {
    const { group, host, n1, n3 } = started(1_000);
    group.away.add('n3');
    fill(group, host, 30, 2);
    group.run(30_000);
    group.away.clear();
    group.run(1_000);
    expect(n3.stored).toEqual(n1.stored);
    expect(copiedBytes(group)).toBeGreaterThan(0);
    expect(copiedBytes(group)).toBeLessThan(2_000);
  });

  test('leaves a replica that differs little its own step, if the source turns out to be damaged', () => {
    const { group, host, n1, n3 } = started(1_000);
    const before = n3.stored;
    group.away.add('n3');
    fill(group, host, 30, 2);
    group.run(30_000);
    losePage(n1);
    group.away.clear();
    group.run(3_000);
    expect([n1.reports, copiedBytes(group) > 0, n3.stored]).toEqual([['replicaDamaged'], true, before]);
  });

  test('resumes after a restart, and ends while the agent keeps changing rows on both sides of its cursor', () => {
    const { group, host, n1, n4 } = started(1_000);
    host.replication.prepare('n4');
    host.replication.pump();
    group.settle(() => copiedBytes(group) > 30_000);
    n4.restart();
    expect([n4.stored, host.replication.ackedBy('n4')]).toEqual([undefined, -1]);
    group.delivered.length = 0;
    group.tick();
    for (let n = 0; host.replication.ackedBy('n4') < 0 && n < 5_000; n++) {
      host.step(put((n * 377) % 1_000, 2));
      let rounds = 12;
      group.settle(() => rounds-- === 0);
    }
    expect(host.replication.ackedBy('n4')).toBeGreaterThan(1_000);
    group.run(1_000);
    expect(n4.stored).toEqual(n1.stored);
  });

  test('that begins again keeps no row of its first pass that has been deleted since', () => {
    const { group, host, n1, n3 } = started(1_000);
    group.away.add('n3');
    host.step((to) => to.put('brief', new Uint8Array(1)));
    fill(group, host, 200);
    group.run(2_000);
    group.away.clear();
    group.run(1_000, () => copiedBytes(group) > 0);
    group.away.add('n3');
    host.step((to) => to.delete('brief'));
    fill(group, host, 200);
    group.run(2_000);
    group.away.clear();
    group.run(2_000);
    expect(n3.stored).toEqual(n1.stored);
  });

  test('is refused by a node without room, and begins by itself when there is room', () => {
    const { group, host, n1, n4 } = started(200);
    n4.roomBytes = 1_000;
    host.replication.prepare('n4');
    group.run(2_000);
    expect([host.replication.isRefusedBy('n4'), n4.reports, n4.stored]).toEqual([true, ['holderFull'], undefined]);
    n4.roomBytes = 100_000;
    group.run(1_000);
    expect(n4.stored).toEqual(n1.stored);
  });

  test('waits for its turn only among those of similar size', () => {
    const group = new Group({ copiesMax: 2 });
    const { n4 } = group.machines;
    for (const [name, bytes] of Object.entries({ a: 2e9, b: 2e9, c: 2e9, middle: 1e8, small: 1e6 }))
      n4.store.offer('n1', { agent: name, epoch: 1, round: 1, bytes }, () => {});
    group.away.add('n1');
    while (n4.flush()) n4.sync();
    const fetched = group.inFlight.flatMap(({ message }) => (message.type === 'stateFetch' ? message.body.agent : []));
    expect(fetched).toEqual(['a', 'b', 'middle', 'small']);
  });

  test('is not begun again by an offer that comes late', () => {
    const { group, host, n1, n4 } = started(200);
    host.replication.prepare('n4');
    group.run(1_000);
    const offer = group.delivered.find(({ message }) => message.type === 'stateOffer');
    group.delivered.length = 0;
    group.inFlight.push(offer as NonNullable<typeof offer>);
    group.run(1_000);
    expect([n4.stored, group.count('stateFetch')]).toEqual([n1.stored, 0]);
  });
});

function scrubAll(group: Group, { replication }: Host): void {
  const dueMs = replication.scrub?.dueMs ?? 0;
  group.tick(dueMs - group.nowMs);
  while (replication.scrub?.next()) group.settle();
  group.run(3_000);
}

describe('a page that looks whole, but has other rows than on the other replicas', () => {
  function falsify({ tables }: Machine): void {
    const stale = new Overlay();
    put(50, 7)(stale);
    tables.write([{ table: agent, batches: [stale.batch()], position: tables.head(agent)?.position }]);
  }

  test.each(['n1', 'n3'] as const)('is outvoted and repaired on %s, whether that is the host or not', (name) => {
    const { group, host, n1, n2, n3 } = started(100);
    const right = n2.stored;
    falsify(group.machines[name]);
    scrubAll(group, host);
    expect([n1, n2, n3].filter(({ reports }) => reports.length > 0).map((each) => each.name)).toEqual([name]);
    group.place(n1);
    group.run(3_000);
    expect([n1.stored, n2.stored, n3.stored]).toEqual([right, right, right]);
  });

  test('condemns nobody while the third replica is away', () => {
    const { group, host, n1, n2 } = started(100);
    falsify(n1);
    group.away.add('n3');
    scrubAll(group, host);
    expect([n1.reports, n2.reports]).toEqual([[], []]);
  });

  test("is replaced by the host's if there are only two replicas", () => {
    const { group, n1, n2 } = started(100);
    const host = group.place(n1, ['n1', 'n2']);
    group.run(3_000);
    falsify(n2);
    scrubAll(group, host);
    expect([n1.reports, n2.reports, n2.stored]).toEqual([[], ['replicaDamaged'], n1.stored]);
  });
});

describe('damage', () => {
  test('of an idle replica is found by the scrub, and only its range is sent', () => {
    const { group, host, n1, n3 } = started(1_000, { scrubEveryMs: 1_000 });
    losePage(n3);
    scrubAll(group, host);
    expect([n3.reports, n3.stored]).toEqual([['replicaDamaged'], n1.stored]);
    expect(copiedBytes(group)).toBeLessThan(2_000);
  });

  test('that is found during a seal is still known after a restart', () => {
    const { group, n3 } = started(5);
    group.run(group.settings.keptStepsMsMax);
    losePage(n3);
    group.away.add('n3');
    n3.store.seal(agent, 2, {}, () => {});
    group.settle();
    n3.restart();
    expect([n3.reports, n3.store.get(agent)]).toMatchObject([['replicaDamaged'], { sealedEpoch: 2, needsCopy: true }]);
  });

  test('that rolls a table back is found at the start', () => {
    const { group, host, n1, n3 } = started(100);
    const older = n3.tables.copy();
    fill(group, host, 100, 2);
    group.run(3_000);
    n3.tables = older;
    n3.restart();
    group.run(3_000);
    expect([n3.reports, n3.stored]).toEqual([['replicaDamaged'], n1.stored]);
  });
});

describe('a pin', () => {
  test('keeps the rows of its step while later steps are folded', () => {
    const { group, host, n1 } = started(50);
    fill(group, host, 1, 2);
    const pinned = n1.store.open(agent).pin();
    const before = n1.stored;
    host.step((to) => to.deleteRange(allKeys));
    group.run(3_000);
    expect([n1.stored, pinned && listed(pinned.rows)]).toEqual([[], before]);
  });
});

describe('a replica that is dropped', () => {
  test('keeps only its seal, and one of a deleted agent nothing', () => {
    const { group, n2, n3 } = started(100);
    n2.store.dropState(agent, 7);
    n3.store.onGone(agent, 7);
    group.settle();
    expect([n2.store.refusedBelow(agent, 1), [...n2.records.keys()], n2.tables.tables()]).toEqual([
      7,
      ['replica/a'],
      [],
    ]);
    expect([n3.records.size, n3.tables.pages.records.size]).toEqual([0, 0]);
  });
});

/** Takes steps under lost, doubled and reordered messages, crashes, changes of host and replicas, and one lost page. */
function underFaults(seed: number): void {
  const random = new Random(`replication ${seed}`);
  const { group, ...first } = started(random.pick([0, 60]));
  const history = Array.from({ length: first.host.sequence }, (_, n) => put(n));
  /** The writes of the steps, by their numbers and epochs, and the numbers of each host's steps. */
  const writes = new Map<string, (to: RowWriter) => void>();
  const steps = new Map<Host, number[]>();
  const step = (machine: Machine): void => {
    const { host } = machine;
    if (host?.phase !== 'active' || host.sequence > host.replication.durableSequence() + 20) return;
    const [from, count, mark] = [random.below(80), random.pick([1, 1, 1, 30]), host.epoch % 256];
    const sequence = host.sequence + 1;
    const write = (to: RowWriter): void => {
      if (count > 1 && mark % 2 === 0) to.deleteRange({ from: `row00${from}`, to: 'row0080' });
      for (let n = from; n < from + count; n++) put(n, sequence % 256)(to);
      to.put(`step${String(sequence).padStart(4, '0')}`, Uint8Array.of(mark));
    };
    writes.set(`${sequence} ${mark}`, write);
    steps.set(host, [...(steps.get(host) ?? []), sequence]);
    host.step(write);
  };
  const place = (): Host => {
    const [machine, ...others] = random.shuffle(group.all) as [Machine, ...Machine[]];
    return group.place(machine, [machine.name, ...others.slice(0, 2).map(({ name }) => name)]);
  };
  const damagedAt = random.below(3_000);
  for (let turn = 0; turn < 3_000; turn++) {
    const machine = random.pick(group.all);
    const draw = random.next();
    if (turn === damagedAt) losePage(machine, random.next());
    if (draw < 0.003) machine.restart();
    else if (draw < 0.008) place();
    else if (draw < 0.01) group.away.add(machine.name);
    else if (draw < 0.012) group.away.clear();
    else if (draw < 0.03) group.tick();
    else if (draw < 0.2) step(machine);
    else if (draw < 0.65) machine.sync();
    else {
      const at = random.chance(0.9) ? 0 : random.below(group.inFlight.length);
      const [sent] = random.chance(0.03) ? group.inFlight.slice(at) : group.inFlight.splice(at, 1);
      if (sent !== undefined && random.chance(0.97)) group.deliver(sent);
    }
    for (const each of group.all) each.flush();
  }
  group.away.clear();
  const { n1, n2, n3 } = group.machines;
  // A host that meets damage or cannot recover gives up, and the log places the agent elsewhere.
  for (const machine of [n1, n2, n3, n1, n2, n3]) {
    group.place(machine);
    group.run(12_000);
    for (const { store } of [n1, n2, n3]) unlessDamaged(() => listed(store.open(agent)));
  }
  const last = group.place(n1);
  group.run(12_000);
  expect(last.phase, `seed ${seed}`).toBe('active');
  const model = new ModelRows();
  for (const write of history) write(model);
  const marks = n1.store
    .open(agent)
    .scan({ from: 'step', to: 'steq' })
    .map(({ key, value }) => `${Number(key.slice(4))} ${value[0]}`)
    .toArray();
  for (const mark of marks) writes.get(mark)?.(model);
  expect(history.length + marks.length, `seed ${seed}`).toBe(last.sequence);
  for (const [host, own] of steps)
    for (const sequence of own)
      if (sequence <= host.replication.durableSequence())
        expect(marks, `seed ${seed}`).toContain(`${sequence} ${host.epoch % 256}`);
  for (const machine of [n1, n2, n3]) expect(machine.stored, `seed ${seed}`).toEqual(model.listed());
}

test('under any faults, every acknowledged step is in the rows of all replicas in the end, and no half of another one', () => {
  for (let seed = 0; seed < 30; seed++) underFaults(seed);
});

describe('an agent with many megabytes of rows', () => {
  const mebibyte = 2 ** 20;
  const large = (n: number, byte: number) => (to: RowWriter) =>
    to.put(`large${n}`, new Uint8Array(mebibyte).fill(byte));

  function startedLarge() {
    const scene = started(0, { keptStepsBytesMax: mebibyte / 2, copyPieceBytes: 64 * 1024, keptStepsMsMax: 1_000 });
    for (let n = 10; n < 50; n++) {
      scene.host.step(large(n, 1));
      scene.group.settle();
    }
    scene.group.run(10_000);
    scene.group.delivered.length = 0;
    return scene;
  }

  test('keeps its log longer, so that a replica that restarts compares no rows', () => {
    const { group, host, n3 } = startedLarge();
    group.away.add('n3');
    host.step(put(1));
    group.run(3_000);
    n3.restart();
    group.away.clear();
    group.run(3_000);
    expect([host.replication.ackedBy('n3'), group.count('stateFetch')]).toEqual([host.sequence, 0]);
  });

  test('is copied in one pass while it takes large steps, and no request covers many large rows', () => {
    const { group, host, n4 } = startedLarge();
    host.replication.prepare('n4');
    host.replication.pump();
    for (const pieces of [5, 15, 25]) {
      group.settle(() => group.count('statePiece') >= pieces);
      host.step(large(10, pieces));
    }
    group.run(3_000);
    const starts = group.delivered.filter(({ message }) => message.type === 'stateFetch' && !message.body.from.length);
    expect([host.replication.ackedBy('n4'), starts.length]).toEqual([host.sequence, 1]);
    n4.store.get(agent)?.markDamaged('the test says so');
    group.delivered.length = 0;
    group.placement = { host: 'n1', epoch: host.epoch };
    group.run(3_000);
    const ranges = group.delivered.flatMap(({ message }) =>
      message.type === 'stateFetch' ? message.body.ranges.length : [],
    );
    expect(Math.max(...ranges)).toBe(1);
  });
});
