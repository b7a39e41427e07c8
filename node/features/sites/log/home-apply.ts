import { type Applied, accepted, refuse, unreported } from '../../../kernel/state/applied.ts';
import { apply } from '../../../kernel/state/apply.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Command } from '../../../kernel/state/command.ts';
import { sitesErrors } from '../codes.ts';
import { changedAllowance } from '../model/allowance.ts';
import type { Home, HomeCommand } from '../model/home.ts';
import { siteLimits } from '../model/limits.ts';
import { homeOf } from '../state.ts';
import { applyOrder } from './order-apply.ts';

type Of<K extends HomeCommand['kind']> = Extract<HomeCommand, { kind: K }> & { atMs: number };

/** Runs an applier only at a site, and only for the home that the command names. */
const atSite =
  <C extends HomeCommand>(applier: (state: ClusterState, home: Home, command: C, index: number) => Applied) =>
  (state: ClusterState, command: C, index: number): Applied => {
    const { record } = homeOf(state);
    if (record === undefined) return { ok: false, error: sitesErrors.homeUnknown({}) };
    if ('siteId' in command && command.siteId !== record.siteId) return refuse('the site has another home by now');
    return applier(state, record, command, index);
  };

function leave(state: ClusterState, { site }: Home, how: string): Applied {
  const agents = homeOf(state).agents.size;
  homeOf(state).load(undefined);
  return accepted('homeLeft', `the site ${site} ${how}; ${agents} agents of home are now the owner's`, {
    site,
    agents,
  });
}

/** Applies an intent and moves the cursor in one log entry, so that the intent takes effect once. */
function applyIntent(state: ClusterState, home: Home, command: Of<'homeIntent'>, index: number): Applied {
  const { intent, settled, builtin, atMs } = command;
  const { id, number, order } = intent;
  // Home settles only what this log has committed, unless the site was restored from a backup since.
  if (number !== Math.max(home.cursor, settled) + 1) return refuse(`intent ${number} is not the next one`);
  // An order may skip indexes before it creates an agent.
  const run = (draft: object): Applied => apply(state, { ...draft, atMs } as Command, Math.max(index, state.index));
  const result = command.refusal ?? applyOrder(order, { state, home, builtin, run });
  const refusal = typeof result === 'string' ? result.slice(0, siteLimits.textLengthMax) : undefined;
  const outcomes = [...home.outcomes, { id, number, refusal }].slice(-siteLimits.outcomesMax);
  homeOf(state).record = { ...home, cursor: number, outcomes };
  const details = { intent: number, intentId: id };
  if (typeof result === 'string')
    return accepted('intentRefused', `intent ${number} of home is refused: ${refusal}`, {
      ...details,
      reason: refusal,
    });
  return { ...result, text: `${result.text} (intent ${number} of home)`, details: { ...result.details, ...details } };
}

/** Applies the commands of a site about its home. An intent becomes an ordinary command, which `apply` carries out. */
export const homeAppliers = {
  homeJoin(state: ClusterState, { home, allow, atMs }: Of<'homeJoin'>): Applied {
    const { cluster, site, siteId, credentials, addresses } = home;
    const known = homeOf(state).record;
    if (known?.siteId === siteId) return unreported;
    if (known !== undefined) return { ok: false, error: sitesErrors.homeExists({ site: known.site }) };
    const start = { cursor: 0, outcomes: [], isConnected: false, sinceMs: Math.floor(atMs) };
    homeOf(state).record = { cluster, site, siteId, credentials, addresses, allow, ...start };
    return accepted('homeJoined', `this cluster is the site ${site} of cluster ${cluster}`, { site, cluster });
  },

  homeAddresses: atSite<Of<'homeAddresses'>>((state, home, { addresses, credentials = home.credentials }) => {
    homeOf(state).record = { ...home, addresses, credentials };
    return unreported;
  }),

  homeAllow: atSite<Of<'homeAllow'>>((state, home, { allow: changes }) => {
    const allow = changedAllowance(home.allow, changes);
    homeOf(state).record = { ...home, allow };
    return accepted('homeAllowanceSet', `what home may do has changed: ${JSON.stringify(changes)}`, { allow });
  }),

  homeLeave: atSite<Of<'homeLeave'>>((state, home) => leave(state, home, 'has left its home')),
  homeRemoved: atSite<Of<'homeRemoved'>>((state, home) => leave(state, home, 'was removed by its home')),

  homeLine: atSite<Of<'homeLine'>>((state, home, { isConnected, sinceMs }) => {
    if (home.isConnected === isConnected) return unreported;
    homeOf(state).record = { ...home, isConnected, sinceMs };
    const details = { site: home.site, sinceMs };
    if (isConnected) return accepted('homeConnected', `the site ${home.site} is connected to its home`, details);
    return accepted('homeLost', `the site ${home.site} is autonomous: the line to its home is cut`, details);
  }),

  homeIntent: atSite(applyIntent),

  homeAcknowledged: atSite<Of<'homeAcknowledged'>>((state, _home, { through }) => {
    homeOf(state).acknowledge(through);
    return unreported;
  }),
};
