import type { AgentServices } from '../../agents/services.ts';
import { errors } from '../../kernel/model/errors.ts';
import type { Hooks, Module } from '../../kernel/module.ts';
import type { Applied } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { SiteAgentRequests, sealedReads } from './agent-requests.ts';
import { sitesErrors, sitesEvents } from './codes.ts';
import { SiteFederation } from './federation.ts';
import { homeAppliers, noteForHome } from './log/home-apply.ts';
import { moveAppliers } from './log/move-apply.ts';
import { reportAppliers, siteAppliers } from './log/site-apply.ts';
import { applyRestoreTies, type TiesCommand } from './log/ties.ts';
import { allowanceDefault, changedAllowance, type HomeCommand, type MoveCommand, type SiteCommand } from './model.ts';
import { operations } from './operations.ts';
import {
  linkEvents,
  noteSiteLeft,
  orderAtSite,
  readHome,
  readSite,
  redeemSiteInvitation,
  type SiteParts,
  Sites,
  siteKey,
  siteViews,
  takeOverTies,
} from './requests.ts';
import { SiteRoute } from './site-route.ts';
import { homeOf, SitesState, sitesOf } from './state.ts';
import { siteViewsOf } from './views.ts';
import { callWithEntryNodes } from './waiting-at-home.ts';

const declared = {
  name: 'sites',
  title: 'Remote sites',
  state: () => new SitesState(),
  errors: sitesErrors,
  events: sitesEvents,
  operations,
};

type Command = SiteCommand | HomeCommand | MoveCommand | TiesCommand;

/** Another command may have removed the record of one that is repeated, and "unknown" would say that nothing was changed. */
const afterEffect = <View>(view: View | undefined) => view ?? errors.outcomeUnknown({ what: 'command' });

function handlersOf(
  at: SiteParts,
  { hostRoute: { entryNodes }, hosting }: AgentServices,
  agentRequests: SiteAgentRequests,
): Hooks<typeof operations, Command>['handle'] {
  const { state } = at.log;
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
    site: ({ site }) => readSite(at, site) ?? sitesErrors.remoteSiteUnknown({ site }),
    siteOrder: (input, { by, done }) => orderAtSite(at, input, by, done),
    siteRemove({ site }, { propose }) {
      const agents =
        sitesOf(state)
          .get(site)
          ?.status?.agents.map(({ id }) => id) ?? [];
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
      const parted = { site: homeOf(state).record?.site ?? '', agents: [...homeOf(state).agents] };
      propose({ kind: 'homeLeave' }, () => parted);
    },

    ...sealedReads(at.context, hosting),
    restoreTies: (input, { by, done }) => takeOverTies(at, input, by, done),
  };
}

type Applier<C> = (state: ClusterState, command: C & { atMs: number }, index: number) => Applied;

/** These commands also change agents and their names, so their appliers take the whole state in place of the slice. */
const appliers: { [C in Command as C['kind']]: Applier<C> } = {
  ...siteAppliers,
  ...reportAppliers,
  ...moveAppliers,
  ...homeAppliers,
  restoreTies: applyRestoreTies,
};

const withWholeState =
  (apply: Applier<never>) => (_slice: SitesState, command: never, index: number, state: ClusterState) =>
    apply(state, command, index);

/** Remote sites: the link between two clusters, and the commands that follow from it (docs/design/sites.md). */
export const sites: Module<typeof declared, Command> = {
  ...declared,
  apply: Object.fromEntries(Object.entries(appliers).map(([kind, apply]) => [kind, withWholeState(apply)])) as never,
  federation: (cluster) => new SiteFederation(cluster),
  afterApply: noteForHome,

  start({ context, log, ask, rpc, agents }) {
    const parts = new Sites({ context, log, ask, ...agents });
    const at = { context, log, sites: parts };
    const agentRequests = new SiteAgentRequests(context, log, agents.views);
    return {
      handle: handlersOf(at, agents, agentRequests),
      detour: new SiteRoute(context, log.state, rpc),
      intercept: {
        delete: ({ agent, force }, by, done) => agentRequests.delete(agent, force, by, done),
        cancelMigration: (operation, by, done) => agentRequests.cancel(operation, by, done),
      },
      events: linkEvents(parts),
      views: siteViewsOf(log),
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
