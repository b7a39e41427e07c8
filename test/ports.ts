import { isPortTaken } from '../docker/host-port.ts';

/** The ranges lie below the peer ports that `up` chooses, and above the last port that `fetch` and browsers block. */
const ranges = { first: 11_000, count: 8, ports: 1_100 };
const triesMax = 50;

/** Number of ports that this worker has given out or skipped. It begins at random, as another run may use the range. */
let used = Math.floor(Math.random() * ranges.ports);

/**
 * Returns the first of `count` free ports. A port that was found free is taken only when a node listens, so each worker
 * has a range of its own, and gives its ports out in turn.
 */
export async function freePorts(count = 1): Promise<number> {
  const range = Number(process.env.VITEST_POOL_ID ?? 0) % ranges.count;
  for (let tries = 0; tries < triesMax; tries++) {
    if (used + count > ranges.ports) used = 0;
    const first = ranges.first + range * ranges.ports + used;
    used += count;
    const taken = await Promise.all(Array.from({ length: count }, (_, at) => isPortTaken(first + at)));
    if (!taken.includes(true)) return first;
  }
  throw new Error(`no ${count} free ports in a row were found`);
}
