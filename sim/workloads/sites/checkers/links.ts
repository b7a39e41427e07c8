import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, isFiller, onEntry, ownAgent, partingIn, type SitesChecker } from './sites-checker.ts';

type Outcome = 'applied' | 'refused' | 'unknown';

/** What both logs say of one directive. */
interface Course {
  id: string;
  /** The site that home accepted it for, and the index of that entry. */
  accepted?: { site: string; index: number };
  /** The entry of a site's log that applied or refused it. */
  decided?: { site: string; index: number; outcome: Outcome };
  /** The outcome that home recorded. */
  settled?: Outcome;
  /**
   * An operator was told that a request became this directive, it is a step of a move, or it deletes an agent as asked.
   */
  isWanted?: true;
}

const outcomes: Readonly<Record<string, Outcome>> = {
  intentApplied: 'applied',
  intentRefused: 'refused',
  intentUnknown: 'unknown',
};

const ofOperators = /: (deploy|scale|upgrade|delete) /;

/**
 * A request becomes one directive. That directive is applied or refused by one entry of its site's log, in the order of
 * home's log, and home records the outcome that it had. The directives that wait for a site are dropped when it parts.
 */
export class DirectiveOnce implements SitesChecker {
  readonly name = 'anytime-intent-once';
  readonly #courses = new Map<string, Course>();
  readonly #parted = new Set<string>();
  /** By agent: the `delete` requests at home that have had no effect yet. The answer to one names no directive. */
  readonly #deletions = new Map<string, number>();

  at(cluster: string): Observer {
    if (cluster !== home) return onEntry((report) => this.#atSite(cluster, report));
    return {
      ...onEntry((report) => this.#atHome(report)),
      asked: (_node, _request, operation) => {
        if (operation.type !== 'delete') return;
        this.#deletions.set(operation.agent, (this.#deletions.get(operation.agent) ?? 0) + 1);
      },
      answered: (_node, _request, { type }, outcome) => {
        if (type !== 'siteOrder' || !outcome.ok) return;
        this.#course((outcome.result as Results['siteOrder']).intent.id).isWanted = true;
      },
    };
  }

  /** Directives that home has accepted, and neither settled nor dropped. */
  get pending(): string[] {
    const open = [...this.#courses.values()].filter((course) => course.accepted && !course.settled);
    return open.filter((course) => !this.#hasParted(course)).map(({ id }) => id);
  }

  /** Those of them that wait for this site. */
  pendingAt(site: string | undefined): string[] {
    return this.pending.filter((id) => this.#course(id).accepted?.site === site);
  }

  #hasParted({ accepted }: Course): boolean {
    return accepted !== undefined && this.#parted.has(accepted.site);
  }

  #course(id: string): Course {
    const course = this.#courses.get(id) ?? { id };
    this.#courses.set(id, course);
    return course;
  }

  #atHome(report: Report): void {
    const parted = partingIn(report);
    if (parted !== undefined) this.#parted.add(parted);
    const { index, kind, text, details } = report;
    const { intentId, site, agent } = details;
    if (kind === 'agentDeleted') this.#takeDeletion(String(agent));
    if (typeof intentId !== 'string') return;
    const course = this.#course(intentId);
    const outcome = outcomes[kind];
    if (kind === 'intentAccepted' && (!ofOperators.test(text) || this.#takeDeletion(text.split(': delete ')[1])))
      course.isWanted = true;
    if (kind === 'intentAccepted') course.accepted = { site: String(site), index };
    else if (outcome === undefined) return;
    else if (course.settled !== undefined) throw new Violation(this.name, `home settled intent ${intentId} twice`);
    else course.settled = outcome;
    this.#judge(course);
  }

  /** Whether a `delete` request explains an effect. Each explains only one. */
  #takeDeletion(agent = ''): boolean {
    const left = this.#deletions.get(agent) ?? 0;
    if (left > 0) this.#deletions.set(agent, left - 1);
    return left > 0;
  }

  #atSite(site: string, { index, kind, details: { intentId } }: Report): void {
    if (typeof intentId !== 'string') return;
    const course = this.#course(intentId);
    if (course.decided !== undefined) {
      const entries = `entry ${course.decided.index} of ${course.decided.site} and entry ${index} of ${site}`;
      throw new Violation(this.name, `${entries} both carry out intent ${intentId}`);
    }
    course.decided = { site, index, outcome: kind === 'intentRefused' ? 'refused' : 'applied' };
    this.#judge(course);
  }

  /** A frame may leave before the report of its entry, so the parts of a course become known in any order. */
  #judge({ id, accepted, decided, settled }: Course): void {
    if (decided !== undefined && settled !== undefined && settled !== decided.outcome)
      throw new Violation(this.name, `${decided.site} ${decided.outcome} intent ${id}, and home has it as ${settled}`);
    if (accepted === undefined || decided === undefined) return;
    if (accepted.site !== decided.site)
      throw new Violation(this.name, `intent ${id} is for ${accepted.site}, and ${decided.site} carried it out`);
    for (const other of this.#courses.values()) {
      if (other.accepted?.site !== accepted.site || other.decided === undefined) continue;
      if (other.accepted.index < accepted.index === other.decided.index < decided.index) continue;
      throw new Violation(this.name, `${decided.site} carried out the intents ${other.id} and ${id} out of order`);
    }
  }

  finish(): void {
    for (const course of this.#courses.values()) {
      const { id, accepted, decided, settled, isWanted } = course;
      const hasParted = this.#hasParted(course);
      if (decided === undefined && (settled !== undefined || !hasParted))
        throw new Violation(this.name, `no site carried out intent ${id}, which home has as ${settled ?? 'pending'}`);
      // Operators repeat a request until it is answered. After a parting, the answer no longer names the directive.
      if (accepted !== undefined && !isWanted && !hasParted)
        throw new Violation(this.name, `no operator was told of intent ${id}: a repeated request made a second one`);
    }
  }
}

/** Events that home has to learn of, unless they are about the owner's agent. */
const owed: ReadonlySet<string> = new Set(['agentPlaced', 'agentActive', 'agentDeleted']);

const isOfOwner = (agent: unknown): boolean => agent === ownAgent || isFiller(agent);

/** Home is also owed the rollouts of its types, except what the outcome of a directive tells it. */
function isOwed({ kind, details }: Report): boolean {
  if (kind.startsWith('rollout')) return details['intentId'] === undefined && !isOfOwner(details['type']);
  return owed.has(kind) && !isOfOwner(details['agent']);
}

const byIndex = (one: Report, other: Report): number => one.index - other.index;

/**
 * The events that home reports of a site are those of the site's log about home's agents: in the order of that log,
 * none twice, none missing, and none about the owner's agent. The status report of a site that has parted may end early.
 */
export class StatusReportsInOrder implements SitesChecker {
  readonly name = 'anytime-account-in-order';
  /** By site, the reports of its own log, and those of home about it. */
  readonly #own = new Map<string, Report[]>();
  readonly #told = new Map<string, Report[]>();
  readonly #parted = new Set<string>();

  at(cluster: string): Observer {
    if (cluster === home) return onEntry((report) => this.#atHome(report));
    const reports: Report[] = [];
    this.#own.set(cluster, reports);
    return onEntry((report) => reports.push(report));
  }

  #atHome(report: Report): void {
    const { kind, text, index, details } = report;
    const parted = partingIn(report);
    if (parted !== undefined) this.#parted.add(parted);
    // The backlog of a site is far longer than a run.
    if (kind === 'siteEventsLost') throw new Violation(this.name, text);
    if (kind !== 'siteEvent') return;
    const { site, number, agents } = details as { site: string; number: number; agents: string[] };
    if (agents.some(isOfOwner)) throw new Violation(this.name, `home learns of the owner's agent: ${text}`);
    const told = this.#told.get(site) ?? [];
    this.#told.set(site, told);
    const other = told.find((each) => each.index < index !== Number(each.details['number']) < number);
    const wrong = told.find((each) => each.details['number'] === number) ?? other;
    told.push(report);
    if (wrong === undefined) return;
    const events = `event ${wrong.details['number']} of ${site} in entry ${wrong.index}, and event ${number}`;
    throw new Violation(this.name, `home has ${events} in entry ${index}`);
  }

  /** What home has got wrong, or still lacks, of the logs of its sites; undefined when it has all of them. */
  get difference(): string | undefined {
    return this.differenceWithout(undefined);
  }

  /** The same without a site whose WAN is broken. */
  differenceWithout(cutOff: string | undefined): string | undefined {
    for (const [site, own] of this.#own) {
      if (site === cutOff) continue;
      const told = (this.#told.get(site) ?? []).toSorted(byIndex);
      const sorted = own.toSorted(byIndex);
      for (const event of sorted) {
        const [next] = told;
        if (next === undefined && this.#parted.has(site)) break;
        if (next?.details['event'] === event.kind && next.text === `at ${site}: ${event.text}`) told.shift();
        else if (isOwed(event)) return `home has not got entry ${event.index} of ${site} in its place: ${event.text}`;
      }
      if (told[0] !== undefined) return `home reports "${told[0].text}", which that log does not have there`;
    }
    return undefined;
  }

  finish(): void {
    const { difference } = this;
    if (difference !== undefined) throw new Violation(this.name, difference);
  }
}

/** Events that need the other side. A move that is under way may still be aborted, and end. */
const dealings: ReadonlySet<string> = new Set([
  'homeAllowanceSet',
  'homeConnected',
  'siteConnected',
  'siteEvent',
  'siteMoveAdvanced',
  'siteMoveBegun',
  'siteMoveCommitted',
]);

/** What one log says of the tie between home and one site. */
interface Tie {
  /** Index of the first entry that ends the tie. */
  endIndex: number;
  lastDealing?: Report;
}

/**
 * Home and a site part only at an operator's request, and then for good: after the entry that ends the tie, that log has
 * no directive, event or link of the other side, and no move gets further. Home keeps its copy of an agent that the site
 * has not confirmed, since the site may be lost for good.
 */
export class Parted implements SitesChecker {
  readonly name = 'anytime-parted';
  /** The sites that home's log has ended, each with the state that home has to show. */
  readonly atHome = new Map<string, 'left' | 'removed'>();
  /** The sites whose own log has ended the tie. */
  readonly atSites = new Set<string>();
  readonly #asked = { left: new Set<string>(), removed: new Set<string>() };
  /** Home's entries that settle a directive as applied, and those that end a move to a site as done. */
  readonly #applied: Report[] = [];
  readonly #movedOut: Report[] = [];

  at(cluster: string): Observer {
    const ties = new Map<string, Tie>();
    return {
      ...onEntry((report) => {
        const site = cluster === home ? String(report.details['site']) : cluster;
        const tie = ties.get(site) ?? { endIndex: Number.POSITIVE_INFINITY };
        ties.set(site, tie);
        if (report.kind === 'homeLeft' || partingIn(report) !== undefined) this.#onEnd(site, tie, report);
        this.#onEntry(cluster, tie, report);
        const { kind, details } = report;
        if (kind === 'intentApplied') this.#applied.push(report);
        if (details['phase'] === 'done' && details['direction'] === 'out') this.#movedOut.push(report);
      }),
      asked: (_node, _request, operation) => {
        if (operation.type === 'siteRemove') this.#asked.removed.add(operation.site);
        if (operation.type === 'homeLeave') this.#asked.left.add(cluster);
      },
    };
  }

  finish(): void {
    for (const { index: endIndex, text, details } of this.#movedOut) {
      // The id of a move is the index of its first entry.
      const during = this.#applied.filter(({ index }) => index > Number(details['move']) && index < endIndex);
      if (!during.some((each) => each.text.endsWith(`(run ${details['agent']})`)))
        throw new Violation(this.name, `${text}, though the site has not confirmed that the agent runs there`);
    }
  }

  #onEnd(site: string, tie: Tie, { index, kind, text }: Report): void {
    tie.endIndex = Math.min(tie.endIndex, index);
    // At a site, only the text tells a departure from a removal.
    const how = text.includes(' has left') ? 'left' : 'removed';
    if (!this.#asked[how].has(site)) throw new Violation(this.name, `no operator asked for this: ${text}`);
    if (kind === 'homeLeft') this.atSites.add(site);
    else if (this.atHome.get(site) !== 'removed') this.atHome.set(site, how);
  }

  /** Reports come from several nodes, and so in any order. */
  #onEntry(cluster: string, tie: Tie, report: Report): void {
    const isDealing = dealings.has(report.kind) || report.details['intentId'] !== undefined;
    if (isDealing && report.index > (tie.lastDealing?.index ?? 0)) tie.lastDealing = report;
    const { endIndex, lastDealing: last } = tie;
    if (last !== undefined && last.index > endIndex)
      throw new Violation(
        this.name,
        `${cluster} parted in entry ${endIndex}, yet entry ${last.index} says: ${last.text}`,
      );
  }
}

/** The receiver that a task tells its agent to write to. That is the user's data, and may name any agent. */
const addressPattern = /"to":"[^"]*"/g;

/**
 * Nothing of one site reaches another. Frames are the only way into a site, and the name of a site is part of its keys
 * and of the names of all groups and agents that are deployed there, so no frame may have the name of another site.
 */
export class SitesApart implements SitesChecker {
  readonly name = 'anytime-sites-apart';
  readonly #sites: readonly string[];

  constructor(sites: readonly string[]) {
    this.#sites = sites;
  }

  at(cluster: string): Observer {
    if (cluster === home) return {};
    const others = this.#sites.filter((site) => site !== cluster);
    return {
      happened: (node, event) => {
        if (event.type !== 'linkFrame') return;
        const text = fromBytes(event.bytes).replaceAll(addressPattern, '');
        const other = others.find((site) => text.includes(site));
        if (other === undefined) return;
        const at = text.indexOf(other);
        const part = text.slice(Math.max(0, at - 60), at + 60);
        throw new Violation(this.name, `${node} of ${cluster} got a frame about ${other}: ${part}`);
      },
    };
  }
}
