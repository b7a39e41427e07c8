import { afterEach, expect, test, vi } from 'vitest';
import { describeKept, type KeptNode, rollingAdvice } from '../../docker/kept-settings.ts';

afterEach(() => void vi.unstubAllEnvs());

const node = (number: number, variables: KeptNode['variables'] = {}): KeptNode => ({
  name: `node-${number}`,
  variables,
});
const told = { cluster: 'c', programs: { interpreters: ['b=/b', 'a=/a'] } };

test('nodes that have the requested settings are not reported, whatever the order', () => {
  const kept = [node(1, { CONCLAVE_INTERPRETERS: 'a=/a,b=/b', CONCLAVE_LABELS: 'disk=ssd' })];
  expect(describeKept({ ...told, kept, taking: 0 })).toBe('');
});

test('an option that no node would get is refused, and one that only some get names the others', () => {
  const kept = [node(1), node(2)];
  expect(() => describeKept({ ...told, kept, taking: 0 })).toThrow(
    'Cluster "c" runs, and node-1, node-2 keep the settings that they were created with, so "--interpreters" would change nothing. ' +
      `Nothing was changed. ${rollingAdvice}.`,
  );
  expect(describeKept({ ...told, kept, taking: 1 })).toBe(
    `; node-1, node-2 keep their own --interpreters. ${rollingAdvice}`,
  );
});

test('a setting in the environment is not an order, since it may be meant for other clusters', () => {
  vi.stubEnv('CONCLAVE_LABELS', 'disk=ssd');
  const kept = Array.from({ length: 7 }, (_, at) => node(at + 1));
  expect(describeKept({ ...told, programs: {}, kept, taking: 0 })).toBe(
    `; node-1, node-2, node-3, node-4, node-5 and 2 more keep their own CONCLAVE_LABELS. ${rollingAdvice}`,
  );
});

test('"--earlier-api" and "--expose" are refused when all nodes run without them', () => {
  const asked = { ...told, kept: [node(1, { CONCLAVE_ADMIN_HOST: '127.0.0.1' })], taking: 0 };
  expect(() => describeKept({ ...asked, programs: { earlierApi: true, expose: true } })).toThrow(
    '"--earlier-api" and "--expose" would change nothing',
  );
  expect(describeKept({ ...asked, programs: { earlierApi: false } })).toBe('');
});
