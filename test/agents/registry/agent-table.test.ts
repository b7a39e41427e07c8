import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AgentTable, NumberedNames } from '../../../node/agents/registry/agent-table.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';

const nodes = ['n1', 'n2', 'n3', 'n4'];
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
const placements = fc.record({
  epoch: fc.integer({ min: 1, max: 2 }),
  host: fc.constantFrom(...nodes),
  holders: fc.subarray(nodes),
});
const records = fc.record({
  type: fc.constantFrom('t1', 't2'),
  placement: maybe(placements),
  active: maybe(placements),
  migration: maybe(fc.constant({})),
  gaveWay: maybe(fc.constant('other')),
  loss: maybe(fc.record({ index: fc.integer({ min: 1, max: 3 }) })),
  topics: maybe(fc.subarray(['news', 'prices'])),
  partition: maybe(fc.constant('autonomous')),
  group: maybe(fc.record({ name: fc.constantFrom('g1', 'g2'), since: fc.integer({ min: 1, max: 2 }) })),
});
/** Each step creates an agent, changes what can change in its record, or deletes it. */
const histories = fc.array(fc.tuple(fc.constantFrom('a-1', 'a-2', 'a-10', 'b-1'), maybe(records)), { maxLength: 30 });

function countsOf(keys: readonly string[]): Map<string, number> {
  return new Map([...new Set(keys)].map((key) => [key, keys.filter((other) => other === key).length]));
}

function expectIndexesToMatchRecords(table: AgentTable): void {
  const all = [...table.values()];
  const isSettled = ({ placement, active, migration, loss }: AgentRecord): boolean =>
    placement !== undefined && active?.epoch === placement.epoch && !migration && (loss?.index ?? 0) <= placement.epoch;
  const isOn = ({ placement, active }: AgentRecord): boolean =>
    [placement, active].some((one) => one?.host === 'n1' || one?.holders.includes('n1'));
  expect(table.unsettled()).toEqual(all.filter((agent) => !isSettled(agent)));
  expect(table.on(['n1'])).toEqual(all.filter(isOn));
  expect(table.autonomous()).toEqual(all.filter(({ partition }) => partition === 'autonomous'));
  expect(table.ofType('t1')).toEqual(all.filter(({ type }) => type === 't1'));
  expect(table.ofTopic('news')).toEqual(all.filter(({ topics }) => topics?.includes('news')));
  expect(table.ofGroup('g1')).toEqual(all.filter(({ group }) => group?.name === 'g1'));
  expect(table.countOfGroup('g1')).toBe(table.ofGroup('g1').length);
  expect(table.countDeclaredAt(2)).toBe(all.filter(({ group }) => group?.since === 2).length);
  expect(table.replicaCounts).toEqual(countsOf(all.flatMap(({ placement }) => placement?.holders ?? [])));
  const hosts = all.flatMap(({ placement, gaveWay }) => (placement && !gaveWay ? [placement.host] : []));
  expect(table.countsByHost).toEqual(countsOf(hosts));
  const running = all.filter(({ placement, active }) => active?.host === 'n1' && active.epoch === placement?.epoch);
  expect(table.runsAny('n1')).toBe(running.length > 0);
}

test('every index of the agents says what a search through all records finds, after any changes', async () => {
  await fc.assert(
    fc.property(histories, (history) => {
      const table = new AgentTable();
      for (const [index, [id, fields]] of history.entries()) {
        if (fields === undefined) table.delete(id);
        else {
          const changed = { ...fields, id, created: index } as unknown as AgentRecord;
          const { created, type, partition, group } = table.get(id) ?? changed;
          const since = changed.group?.since ?? 1;
          table.set(id, { ...changed, created, type, partition, group: group && { name: group.name, since } });
        }
        expectIndexesToMatchRecords(table);
      }
      table.clear();
      expectIndexesToMatchRecords(table);
    }),
    { seed: 1, numRuns: 100 },
  );
});

const agent = (id: string): AgentRecord => ({ id, created: 1 }) as AgentRecord;

test('agents of one deployment are listed in the order of their numbers', () => {
  const table = new AgentTable();
  for (const id of ['a-9', 'a-10', 'a-11']) table.set(id, agent(id));
  expect(table.named(['a-11', 'a-10', 'gone'], ['a-9', 'a-10']).map(({ id }) => id)).toEqual(['a-9', 'a-10', 'a-11']);
});

test('each reader of changes gets every changed agent once', () => {
  const table = new AgentTable().set('a', agent('a'));
  const [first, second] = [{}, {}];
  expect([table.takeChanges(first), table.takeChanges(second)]).toEqual([undefined, undefined]);
  table.set('b', agent('b')).set('b', agent('b')).delete('a');
  expect(table.takeChanges(first)).toEqual(new Set(['a', 'b']));
  expect(table.takeChanges(first)).toEqual(new Set());
  expect(table.takeChanges(second)).toEqual(new Set(['a', 'b']));
  table.forgetReaders();
  expect([table.takeChanges(first), table.takeChanges(second)]).toEqual([undefined, undefined]);
});

test('a reader that does not ask for long is told to look at all agents, so its list of changes stays small', () => {
  const table = new AgentTable();
  const reader = {};
  table.takeChanges(reader);
  for (let n = 0; n < 2_000; n++) table.set(`a-${n}`, agent(`a-${n}`)).delete(`a-${n}`);
  expect(table.takeChanges(reader)).toBeUndefined();
});

test('the free names are those that a search from 1 finds, after any names were taken and released', async () => {
  const base = fc.constantFrom('a', 'a-1');
  const change = fc.record({ base, isRelease: fc.boolean(), number: fc.integer({ min: 1, max: 8 }) });
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 40 }), (changes) => {
      const taken = new Set<string>();
      const names = new NumberedNames((name) => taken.has(name));
      for (const { base, isRelease, number } of changes) {
        if (isRelease) {
          taken.delete(`${base}-${number}`);
          names.onReleased(`${base}-${number}`);
          continue;
        }
        const all = Array.from({ length: taken.size + number }, (_, at) => `${base}-${at + 1}`);
        const free = names.free(base, number);
        expect(free).toEqual(all.filter((name) => !taken.has(name)).slice(0, number));
        for (const name of free) taken.add(name);
      }
    }),
    { seed: 26 },
  );
});

test('a deployment does not look at the names of all earlier ones', () => {
  const taken = new Set<string>();
  let lookups = 0;
  const names = new NumberedNames((name) => ++lookups > 0 && taken.has(name));
  for (let round = 0; round < 100; round++) for (const name of names.free('a', 10)) taken.add(name);
  expect(lookups).toBeLessThan(3 * taken.size);
});
