import type { SiteView } from '../../node/features/sites/model/site.ts';
import { Violation } from '../engine/checker.ts';
import { guarded } from '../engine/guard.ts';
import type { World } from '../world/world.ts';
import { ownAgent } from './anytime/sites/sites-checker.ts';

const name = 'eventually-agreed';
const pollMs = 250;

/** What the simulator knows of home and its sites at one moment, and what home says. */
export interface Picture {
  /** By cluster, the agents that its log has, and those of which it runs an instance. */
  clusters: { name: string; logged: readonly string[]; running: readonly string[] }[];
  /** Agents that must exist, wherever they are. */
  wanted: readonly string[];
  /** Agents that need not run, since their replicas are on nodes that stay broken, or no node can take them. */
  excused?: readonly string[];
  /** Agents that a site's owner has deployed, which the site does not report to home. */
  unseen?: readonly string[];
  /** Descriptions of intents, moves and events that are still under way. */
  underWay: readonly string[];
  /** The sites that have parted from home, and how. */
  parted?: ReadonlyMap<string, 'left' | 'removed'>;
  /** Undefined when home did not answer. */
  views: readonly SiteView[] | undefined;
}

/** Why home and its sites are not at rest and in agreement; undefined when they are. */
export function whatIsOpen(picture: Picture): string | undefined {
  const { clusters, wanted, excused = [], unseen = [], underWay, parted, views } = picture;
  if (underWay[0] !== undefined) return underWay[0];
  const agents = new Set([...wanted, ...clusters.flatMap(({ logged, running }) => [...logged, ...running])]);
  const ignored = [ownAgent, ...excused];
  for (const agent of ignored) agents.delete(agent);
  for (const agent of agents) {
    const logs = clusters.filter(({ logged }) => logged.includes(agent)).map((cluster) => cluster.name);
    const runs = clusters.filter(({ running }) => running.includes(agent)).map((cluster) => cluster.name);
    if (logs.length !== 1 || logs.join() !== runs.join())
      return `${agent} is in the log of [${logs.join(', ')}], and runs at [${runs.join(', ')}]`;
  }
  if (views === undefined) return 'home does not list its sites';
  for (const { name: site, logged } of clusters.slice(1)) {
    const view = views.find((each) => each.name === site);
    if ((view?.state ?? 'removed') !== (parted?.get(site) ?? 'connected'))
      return `home has ${site} as ${view?.state ?? 'unknown'}`;
    if (view === undefined) continue;
    if (view.pending > 0) return `home has ${view.pending} intents for ${site}`;
    if (view.state === 'left') continue;
    const seen = (view.status?.agents ?? [])
      .flatMap(({ id, status }) => (excused.includes(id) ? [] : `${id} ${status}`))
      .sort();
    const real = logged.flatMap((agent) => ([...ignored, ...unseen].includes(agent) ? [] : `${agent} active`)).sort();
    if (seen.join() !== real.join()) return `home sees [${seen.join(', ')}] at ${site}, which has [${real.join(', ')}]`;
  }
  return undefined;
}

/**
 * Waits after the faults until every intent and every move has ended, every agent runs at exactly one cluster, and home
 * shows each site as it is. Throws with the last reason if that takes longer than `withinMs`. `entryNode` is the node
 * that is asked; any that runs when omitted.
 */
export function awaitAgreed(
  home: World,
  look: () => Omit<Picture, 'views'>,
  withinMs: number,
  entryNode?: string,
): void {
  guarded(() => {
    let open: string | undefined;
    for (const endMs = home.nowMs + withinMs; home.nowMs < endMs;) {
      const asked = home.request(entryNode ?? home.running[0] ?? (home.nodes[0] as string), { type: 'sites' });
      home.runFor(pollMs);
      open = whatIsOpen({ ...look(), views: asked.outcome?.ok ? (asked.outcome.result as SiteView[]) : undefined });
      if (open === undefined) return;
    }
    const text = `not agreed within ${withinMs} ms: ${open}`;
    throw home.failure(text, new Violation(name, text));
  });
}
