import type { SiteView } from '../../../../node/features/sites/model.ts';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { guarded } from '../../../engine/guard.ts';
import type { Ledger } from '../../../world/oracle/ledger.ts';
import { ResultsOnDisk } from '../../../world/oracle/results-on-disk.ts';
import type { World } from '../../../world/world.ts';
import { home, namesake, onEntry, ownAgent, type SitesChecker } from './sites-checker.ts';

interface OnePlaceInit {
  nowMs(): number;
  ledgerOf(cluster: string): Pick<Ledger, 'placement'>;
}

/** A task that an instance has run, and the replicas that have its result in that epoch. */
interface Run {
  atMs: number;
  holders: Set<NodeId>;
}

/** A time in which an agent worked at one cluster: from its first step there to its last. */
interface Stay {
  cluster: string;
  /** Numbers the agents of that name at that cluster: one that comes back is another one there. */
  visit: number;
  fromMs: number;
  toMs: number;
}

/**
 * An agent works at home or at one site, never at two clusters: between two of its steps at one cluster it takes none at
 * another, unless it has moved away and back. Only steps on a majority of the replicas count, since these may be
 * acknowledged; an instance that is fenced may still run tasks in vain.
 */
export class OnePlace implements SitesChecker {
  readonly name = 'anytime-one-place';
  readonly #knowledge: OnePlaceInit;
  readonly #stays = new Map<string, Stay[]>();

  constructor(knowledge: OnePlaceInit) {
    this.#knowledge = knowledge;
  }

  at(cluster: string): Observer {
    const runs = new Map<string, Run>();
    const disks = new ResultsOnDisk(({ task, tries }) => (tries === undefined ? task : undefined));
    /** By agent, the log indexes at which an agent of that name was deleted. */
    const deletions = new Map<string, Set<number>>();
    const onKept = (node: NodeId, agent: string, epoch: number, task: string): void => {
      const key = `${agent} ${epoch} ${task}`;
      const run = runs.get(key);
      const holders = run && this.#knowledge.ledgerOf(cluster).placement(agent, epoch)?.holders;
      if (run?.holders.add(node) === undefined || holders === undefined) return;
      if (holders.filter((replica) => run.holders.has(replica)).length <= holders.length / 2) return;
      runs.delete(key);
      const visit = [...(deletions.get(agent) ?? [])].filter((index) => index < epoch).length;
      this.#onStep(agent, { cluster, visit, fromMs: run.atMs, toMs: run.atMs });
    };
    return {
      happened: (_node, event) => {
        if (event.type !== 'taskRan' || event.agent === ownAgent || event.agent === namesake) return;
        runs.set(`${event.agent} ${event.epoch} ${event.task}`, { atMs: this.#knowledge.nowMs(), holders: new Set() });
      },
      replicaChanged: (node, change) =>
        disks.replicaChanged(node, change, (agent, epoch, tasks) => {
          for (const task of tasks) onKept(node, agent, epoch, task);
        }),
      reported: (_node, { index, kind, details: { agent } }) => {
        if (kind === 'agentDeleted') deletions.set(String(agent), new Set(deletions.get(String(agent))).add(index));
      },
    };
  }

  #onStep(agent: string, step: Stay): void {
    const stays = this.#stays.get(agent) ?? [];
    this.#stays.set(agent, stays);
    const stay = stays.find(({ cluster, visit }) => cluster === step.cluster && visit === step.visit) ?? step;
    if (stay === step) stays.push(step);
    stay.fromMs = Math.min(stay.fromMs, step.fromMs);
    stay.toMs = Math.max(stay.toMs, step.toMs);
    const other = stays.find((each) => each.cluster !== stay.cluster && overlap(each, stay));
    if (other !== undefined) throw new Violation(this.name, `${agent} worked ${textOf(stay)}, and ${textOf(other)}`);
  }
}

const overlap = (one: Stay, other: Stay): boolean => one.fromMs <= other.toMs && other.fromMs <= one.toMs;

const textOf = ({ cluster, fromMs, toMs }: Stay): string =>
  `at ${cluster} from ${fromMs.toFixed(0)} to ${toMs.toFixed(0)} ms`;

interface SealedSourceInit {
  /** The epoch of an agent that became active last, by the log of a cluster. */
  activeEpoch(cluster: string, agent: string): number | undefined;
  /** The code that runs on the machines of a cluster. */
  instances(cluster: string): readonly { node: NodeId; agent: string; epoch: number }[];
}

/**
 * The source of a move runs no code when the move is committed. A step after its checkpoint would be lost, but clients
 * seldom see that: only an entry node whose log lags behind sends a task to a sealed agent. The host of an older epoch
 * may not know of the seal, and is fenced.
 */
export class SealedSource implements SitesChecker {
  readonly name = 'anytime-sealed-source';
  readonly #knowledge: SealedSourceInit;

  constructor(knowledge: SealedSourceInit) {
    this.#knowledge = knowledge;
  }

  at(cluster: string): Observer {
    return cluster === home ? onEntry((report) => this.#onEntry(report)) : {};
  }

  #onEntry({ kind, details }: Report): void {
    if (kind !== 'siteMoveCommitted') return;
    const agent = String(details['agent']);
    const source = details['direction'] === 'out' ? home : String(details['site']);
    const active = this.#knowledge.activeEpoch(source, agent) ?? 0;
    const running = this.#knowledge.instances(source).find((each) => each.agent === agent && each.epoch >= active);
    if (running === undefined) return;
    const what = `${running.node} of ${source} runs the code of ${agent} in epoch ${running.epoch}`;
    throw new Violation(this.name, `${what}, though its move away from there is committed`);
  }
}

/** A move between home and a site that has ended, and that no fault has disturbed. */
export interface EndedMove {
  agent: string;
  target: string;
  /** Whether a node could take the agent when the move began. A broken node counts until it is declared dead. */
  hadCapacity: boolean;
  /** Whether a healthy node could take the agent both then and when the move had ended. */
  keptCapacity: boolean;
  hasArrived: boolean;
  /** Whether the agent was stopped for the move. */
  wasSealed: boolean;
  /** Why home's log aborted the move, if it did. */
  reason: string | undefined;
}

/**
 * A move succeeds if its target has capacity throughout. Without capacity it is refused for that reason, before the agent
 * stops. A target that loses its capacity meanwhile may also let the copy wait until the move's time is up.
 */
export function judgeMove(move: EndedMove): Violation | undefined {
  const wrong = whatIsWrong(move);
  const { agent, target, reason = 'none' } = move;
  return wrong === undefined
    ? undefined
    : new Violation('eventually-moved', `the move of ${agent} to ${target} ${wrong}; its reason: ${reason}`);
}

function whatIsWrong({ hadCapacity, keptCapacity, hasArrived, wasSealed, reason = '' }: EndedMove): string | undefined {
  if (hasArrived) return hadCapacity ? undefined : 'succeeded, though no node could take the agent';
  if (keptCapacity) return 'failed, though a node could take the agent';
  if (!hadCapacity && wasSealed) return 'stopped the agent, though no node could take it';
  const isNamed =
    /no node of .* can take the agent/.test(reason) || (wasSealed && /at the target in time/.test(reason));
  return isNamed ? undefined : 'failed for another reason than the lack of room';
}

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
  /** Descriptions of directives, moves and events that are still under way. */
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
 * Waits after the faults until every directive and every move has ended, every agent runs at exactly one cluster, and
 * home shows each site as it is. Throws with the last reason if that takes longer than `withinMs`. `entryNode` is the
 * node that is asked; any that runs when omitted.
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
    throw home.failure(text, new Violation('eventually-agreed', text));
  });
}
