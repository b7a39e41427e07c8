import { isPortTaken } from '../docker/host-port.ts';

/** The ranges lie below the peer ports that `up` chooses, and above the last port that `fetch` and browsers block. */
const ranges = { first: 11_000, count: 8, ports: 1_100 };
const triesMax = 50;

/** Offset of the next port in this worker's range. It starts at random, as another test run may use the same range. */
let next = Math.floor(Math.random() * ranges.ports);

/**
 * Returns the first of `count` consecutive free ports. A port is unbound until a node starts, so the probe alone cannot
 * keep two tests apart: each vitest worker has its own range and allocates from it in order.
 */
export async function freePorts(count = 1): Promise<number> {
  const range = Number(process.env.VITEST_POOL_ID ?? 0) % ranges.count;
  for (let tries = 0; tries < triesMax; tries++) {
    if (next + count > ranges.ports) next = 0;
    const first = ranges.first + range * ranges.ports + next;
    next += count;
    const taken = await Promise.all(Array.from({ length: count }, (_, at) => isPortTaken(first + at)));
    if (!taken.includes(true)) return first;
  }
  throw new Error(`no ${count} free ports in a row were found`);
}
