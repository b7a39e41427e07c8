import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, isFiller, onEntry, ownAgent, partingIn, type SitesChecker } from './sites-checker.ts';

/** Events that home has to learn of, unless they are about the owner's agent. */
const owed: ReadonlySet<string> = new Set(['agentPlaced', 'agentActive', 'agentDeleted']);

const isOfOwner = (agent: unknown): boolean => agent === ownAgent || isFiller(agent);

/** Home is also owed the rollouts of its types, except what the outcome of an intent tells it. */
function isOwed({ kind, details }: Report): boolean {
  if (kind.startsWith('rollout')) return details['intentId'] === undefined && !isOfOwner(details['type']);
  return owed.has(kind) && !isOfOwner(details['agent']);
}

const byIndex = (one: Report, other: Report): number => one.index - other.index;

/**
 * The events that home reports of a site are those of the site's log about home's agents: in the order of that log,
 * none twice, none missing, and none about the owner's agent. The account of a site that has parted may end early.
 */
export class AccountInOrder implements SitesChecker {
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

  /** The same without a site whose line is broken. */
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
