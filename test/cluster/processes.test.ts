import { describe, test } from 'vitest';
import { dockerAvailable } from '../docker-engine.ts';
import { stormSeed, weather } from './harness/storm.ts';
import { Testbed } from './harness/testbed.ts';

/** Processes share one loopback interface, which cannot be partitioned. A paused node is silent as well. */
const kinds = ['SIGKILL', 'pause', 'migrate', 'drain'];

/** With a Docker engine the storm tests all of this and more. */
describe.skipIf(await dockerAvailable())('five processes, where there is no Docker engine', () => {
  test('no task is lost or doubled while nodes are killed and paused', { timeout: 400_000 }, async () => {
    await Testbed.with('processes', (testbed) =>
      weather(testbed, {
        seed: stormSeed,
        seconds: 42,
        kinds,
        perSecond: 60,
        workers: 20,
        gateway: async () => '127.0.0.1',
      }),
    );
  });
});
