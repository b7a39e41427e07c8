import { expect, test } from 'vitest';
import { type ConstraintOptions, constraintsOf } from '../../../node/cli/options/deploy-options.ts';

test('options are translated into the fields of the API', () => {
  expect(constraintsOf({})).toBeUndefined();
  expect(
    constraintsOf({
      resource: ['cpu=0.5', 'memory=200'],
      port: ['80'],
      tolerate: ['gpu'],
      spread: true,
      perNode: 2,
      with: ['label:disk=ssd'],
      far: ['type:db'],
    }),
  ).toEqual({
    resources: { cpu: 0.5, memory: 200 },
    ports: [80],
    tolerations: ['gpu'],
    spread: {},
    per_node_max: 2,
    affinities: [
      { kind: 'label', to: 'disk=ssd', weight: 100, required: true },
      { kind: 'type', to: 'db', weight: -50, required: false },
    ],
  });
  expect(constraintsOf({ spread: '2' })).toEqual({ spread: { skew_max: 2 } });
});

test.each<[ConstraintOptions, RegExp]>([
  [{ resource: ['cpu'] }, /--resource "cpu".*memory=200/],
  [{ port: ['http'] }, /--port "http"/],
  [{ with: ['disk=ssd'] }, /--with "disk=ssd".*label:disk=ssd/],
  [{ near: ['type:'] }, /--near "type:"/],
  [{ spread: 'x' }, /--spread "x"/],
])('the option %j is refused with an example', (options, message) => {
  expect(() => constraintsOf(options)).toThrow(message);
});
