import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, onEntry, partingIn, type SitesChecker } from './sites-checker.ts';

type Outcome = 'applied' | 'refused' | 'unknown';

/** What both logs say of one intent. */
interface Course {
  id: string;
  /** The site that home accepted it for, and the index of that entry. */
  accepted?: { site: string; index: number };
  /** The entry of a site's log that applied or refused it. */
  decided?: { site: string; index: number; outcome: Outcome };
  /** The outcome that home recorded. */
  settled?: Outcome;
  /** An operator was told that a request became this intent, it is a step of a move, or it deletes an agent as asked. */
  isWanted?: true;
}

const outcomes: Readonly<Record<string, Outcome>> = {
  intentApplied: 'applied',
  intentRefused: 'refused',
  intentUnknown: 'unknown',
};

const ofOperators = /: (deploy|scale|upgrade|delete) /;

/**
 * A request becomes one intent. That intent is applied or refused by one entry of its site's log, in the order of home's
 * log, and home records the outcome that it had. The intents that wait for a site are dropped when it parts.
 */
export class IntentOnce implements SitesChecker {
  readonly name = 'anytime-intent-once';
  readonly #courses = new Map<string, Course>();
  readonly #parted = new Set<string>();
  /** By agent: the `delete` requests at home that have had no effect yet. The answer to one names no intent. */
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

  /** Intents that home has accepted, and neither settled nor dropped. */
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
      // Operators repeat a request until it is answered. After a parting, the answer no longer names the intent.
      if (accepted !== undefined && !isWanted && !hasParted)
        throw new Violation(this.name, `no operator was told of intent ${id}: a repeated request made a second one`);
    }
  }
}
