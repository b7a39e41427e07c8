import { expect, test } from 'vitest';
import { nodeMajorOf } from '../../docker/base-image.ts';

test.each([
  ['my-node-python:1', '24.21.0', 24],
  [undefined, '26.1.0', 26],
  ['conclave-base:v24.21.0-x64-0a1b2c3d', undefined, 24],
  ['my-node-python:1.2', undefined, undefined],
  ['my-node-python:1', 'lts', undefined],
])('a container on %s with NODE_VERSION %s has the major version %s of Node', (base, variable, major) => {
  expect(nodeMajorOf(base, variable)).toBe(major);
});
