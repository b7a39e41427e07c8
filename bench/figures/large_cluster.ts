import { expectNoGrowth, type QuietCost } from '../../sim/invariants/quiet.ts';
import type { Figure } from '../figure.ts';
import { rounded } from '../sample.ts';
import { simulated } from '../simulated.ts';
import { sized } from '../size.ts';

const sizes = sized([5, 10, 20, 40, 100, 300, 1_000], [5, 20]);
/** From this size on, a cluster has relays, and its leader is a negligible share of the nodes. */
const largeFrom = 20;
const deaths = sized(10, 1);

/**
 * Messages that an idle node of 1,000 gets in a minute, divided by those of a node of 5; all sizes as extra fields.
 * Fails if a larger cluster costs a node more than one of 20 does.
 */
export const idleMessagesGrowth: Figure = {
  name: 'idle_messages_growth',
  unit: 'x',
  async measure(bench) {
    const costs = await simulated<QuietCost>(
      bench,
      sizes.map((nodes) => `largeCluster.idleCostOf(${nodes})`),
    );
    const messages = costs.map((cost) => cost.messages);
    const bySize = costs.flatMap((cost, at) =>
      Object.entries(cost).map(([what, value]) => [`${what}_${sizes[at]}`, Math.round(value)]),
    );
    bench.say(JSON.stringify(Object.fromEntries(bySize)));
    const [smallest, ...larger] = costs.slice(sizes.indexOf(largeFrom));
    for (const cost of larger) expectNoGrowth(smallest as QuietCost, cost);
    return { values: [(messages.at(-1) ?? 0) / (messages[0] ?? 0)], extra: Object.fromEntries(bySize) };
  },
};

/** Time from the end of one of 100 simulated nodes until all others know of it. `silent`: its connections stay open. */
export const deathKnown100: Figure = {
  name: 'death_known_100_ms',
  unit: 'ms',
  async measure(bench) {
    const [closed = [], silent = []] = await simulated<number[]>(
      bench,
      ['noticed', 'silent'].map((how) => `largeCluster.deathsKnownMs(${sized(100, 5)}, ${deaths}, '${how}')`),
    );
    return { values: closed, extra: { silent_max: rounded(Math.max(...silent)) } };
  },
};
