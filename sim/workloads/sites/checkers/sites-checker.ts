import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Observer } from '../../../engine/checker.ts';
import { alarmName, mailerName } from '../../quotas/agents.ts';

/** The name of the cluster that the sites belong to. */
export const home = 'home';

/** The agent that every cluster deploys for itself. At a site it is the owner's. */
export const ownAgent = 'counter';

/** The group, and the type, of the agents with which an owner fills a tight cluster. */
export const filler = 'filler';
/** Whether an owner has deployed the agent to fill a cluster, or one of its limits. */
export const isFiller = (agent: unknown): boolean =>
  String(agent).startsWith(`${filler}-`) || agent === alarmName || agent === mailerName;

/** A group of home at the first site. In some runs, home has an agent of its own with the name of the group's member. */
export const namesakeGroup = 'eu-1-twin';
export const namesake = `${namesakeGroup}-1`;

/** A checker of several clusters. */
export interface SitesChecker {
  readonly name: string;
  /** Returns the observer of home, or of a site. */
  at(cluster: string): Observer;
  /** Checks what can be checked only after the run has settled. */
  finish?(): void;
}

/** The site that an entry of home's log ends, because it was removed or has left; undefined for any other entry. */
export const partingIn = ({ kind, details }: Report): string | undefined =>
  kind === 'siteRemoved' || kind === 'siteLeft' ? String(details['site']) : undefined;

/** An observer that passes on the report of each log entry once, from the first node that gives it. */
export function onEntry(onReport: (report: Report) => void): Required<Pick<Observer, 'reported'>> {
  const seen = new Set<number>();
  return {
    reported(_node, report) {
      if (report.index === 0 || seen.has(report.index)) return;
      seen.add(report.index);
      onReport(report);
    },
  };
}

/** The built-in type that owners allow by default. */
export const builtinType = 'trading';
/** The code of that type in a node's binary. Nodes differ in it, as during an upgrade. */
export const builtinCodeOf = (node: string): string => `built into ${node}`;
/** Its code in runs in which agents of the type move: a site takes such an agent as its own only with the same code. */
export const sharedCodeOf = (_node: string): string => 'simulated';
