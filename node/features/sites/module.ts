import { errors } from '../../kernel/model/errors.ts';
import type { AgentServices, Hooks, Module } from '../../kernel/module.ts';
import { SiteAgentRequests } from './agent-requests.ts';
import { sitesErrors, sitesEvents } from './codes.ts';
import { linkEvents, Sites } from './link/sites.ts';
import { siteAccountAppliers } from './log/account-apply.ts';
import { homeAppliers } from './log/home-apply.ts';
import { noteForHome } from './log/home-notes.ts';
import { moveAppliers } from './log/move-apply.ts';
import { siteAppliers } from './log/site-apply.ts';
import { applyRestoreTies, type TiesCommand } from './log/ties.ts';
import { allowanceDefault, changedAllowance } from './model/allowance.ts';
import type { HomeCommand } from './model/home.ts';
import type { MoveCommand } from './model/move.ts';
import type { SiteCommand } from './model/site.ts';
import { operations } from './operations.ts';
import {
  linkNodeOf,
  noteSiteLeft,
  orderAtSite,
  readHome,
  readSite,
  redeemSiteInvitation,
  type SiteParts,
  siteKey,
  siteViews,
  takeOverTies,
} from './requests.ts';
import { callWithEntryNodes } from './waiting-at-home.ts';

const declared = { name: 'sites', title: 'Remote sites', errors: sitesErrors, events: sitesEvents, operations };

type Command = SiteCommand | HomeCommand | MoveCommand | TiesCommand;

/** Another command may have removed the record of one that is repeated, and "unknown" would say that nothing was changed. */
const afterEffect = <View>(view: View | undefined) => view ?? errors.outcomeUnknown({ what: 'command' });

function handlersOf(
  at: SiteParts,
  { entryNodes }: AgentServices,
  agentRequests: SiteAgentRequests,
): Hooks<typeof operations, Command>['handle'] {
  const { state } = at.decisions;
  const { out } = at.context;
  const homeView = () => afterEffect(readHome(at));
  return {
    siteInvite: ({ invitation, validMs }, { propose }) =>
      propose({ kind: 'siteInvite', invitation, validMs, homeCluster: out.cluster }, () =>
        afterEffect(readSite(at, invitation.site)),
      ),
    siteKey: ({ id }) => siteKey(at, id),
    siteRedeem: (input, { by, done }) => redeemSiteInvitation(at, input, by, done),
    sites: () => siteViews(at),
    site: ({ site }) => readSite(at, site) ?? errors.remoteSiteUnknown({ site }),
    siteOrder: (input, { by, done }) => orderAtSite(at, input, by, done),
    siteRemove({ site }, { propose }) {
      const agents = state.sites.get(site)?.status?.agents.map(({ id }) => id) ?? [];
      propose({ kind: 'siteRemove', site }, () => ({ site, agents }));
    },
    siteMove: (input, { by, done }) => agentRequests.move(input, by, done),
    siteCall: (input, { id, done }) =>
      callWithEntryNodes({ ...at, entryNodes }, { type: 'siteCall', ...input }, id, done),
    siteAccount: (input, { done }) => at.sites.accounts.take({ type: 'siteAccount', ...input }, done),
    siteLeft: ({ siteId }, { done }) => noteSiteLeft(at, siteId, done),

    homeJoin({ home, allow = {} }, { propose }) {
      if (home.cluster === out.cluster)
        return errors.commandInvalid({ reason: 'a cluster cannot be a site of itself' });
      return propose({ kind: 'homeJoin', home, allow: changedAllowance(allowanceDefault, allow) }, homeView);
    },
    homeAddresses: ({ addresses, credentials, siteId }, { propose }) =>
      propose({ kind: 'homeAddresses', addresses, credentials, ...(siteId !== undefined && { siteId }) }, homeView),
    home: () => readHome(at) ?? sitesErrors.homeUnknown({}),
    homeAllow: ({ allow }, { propose }) => propose({ kind: 'homeAllow', allow }, homeView),
    homeLeave(_input, { propose }) {
      const parted = { site: state.home.record?.site ?? '', agents: [...state.home.agents] };
      propose({ kind: 'homeLeave' }, () => parted);
    },

    restoreTies: (input, { by, done }) => takeOverTies(at, input, by, done),
  };
}

/**
 * Remote sites: the link between two clusters, and the commands that follow from it. The module has no slice. Its tables
 * say where an agent is and whose it is, which the domain of agents reads, so they are in `state-machine/sites/`.
 */
export const sites: Module<typeof declared, Command> = {
  ...declared,
  apply: { ...siteAppliers, ...siteAccountAppliers, ...moveAppliers, ...homeAppliers, restoreTies: applyRestoreTies },
  afterApply: noteForHome,

  start({ context, log: decisions, ask, agents }) {
    const parts = new Sites({ context, decisions, ask, ...agents });
    const at = { context, decisions, sites: parts };
    const agentRequests = new SiteAgentRequests(context, decisions, agents.views);
    return {
      handle: handlersOf(at, agents, agentRequests),
      targets: { siteCall: ({ site }, attempts) => linkNodeOf(at, site, attempts) },
      intercept: {
        delete: ({ agent, force }, by, done) => agentRequests.delete(agent, force, by, done),
        cancelMigration: (operation, by, done) => agentRequests.cancel(operation, by, done),
      },
      events: linkEvents(parts),
      tick: () => parts.tick(),
      reconcile() {
        agentRequests.tick();
        parts.reconcile();
      },
      deadlineMs: () => parts.home.deadlineMs,
      onDisconnected: (node) => parts.links.onDisconnected(node),
    };
  },
};
