import { defineError, defineErrors } from '../../kernel/model/errors.ts';
import { clusterEvent, reportedEvent } from '../../kernel/model/event-codes.ts';
import { timeText } from '../../lib/text.ts';

const effectAtSite = ({ mayHaveHappened }: { mayHaveHappened?: boolean }): string =>
  mayHaveHappened
    ? 'The request was sent before, and may take effect or have taken effect; repeat it later, a task under the same id.'
    : 'Nothing was changed.';

export const sitesErrors = defineErrors({
  remoteSiteUnknown: defineError<{ site: string }>(
    404,
    'there is no remote site of that name',
    (d) => `There is no site "${d.site}". Nothing was changed. "conclave sites" lists them.`,
  ),
  siteUnreachable: defineError<{ site: string; sinceMs: number; mayHaveHappened?: boolean }>(
    503,
    'the link to the site is cut; `may_have_happened` says whether the request may have reached it',
    (d) =>
      `The line to the site "${d.site}" has been cut since ${timeText(d.sinceMs)}. ${effectAtSite(d)} ` +
      '"conclave sites" shows when it is connected again.',
  ),
  siteRefuses: defineError<{ site: string; reason: string; mayHaveHappened?: boolean }>(
    409,
    'the site refuses the request, mostly by the setting of its owner',
    (d) =>
      `The site "${d.site}" refuses: ${d.reason}. ${effectAtSite(d)} "conclave site show ${d.site}" lists what it allows.`,
  ),
  siteAnswerInvalid: defineError<{ site: string }>(
    500,
    "the site's answer does not have the expected form",
    (d) =>
      `The answer of the site "${d.site}" cannot be read. Whether the request took effect is unknown. Compare the ` +
      'releases of both sides.',
  ),
  agentAtSite: defineError<{ agent: string; site: string }>(
    409,
    "the agent is at a site, where only the site's owner can ask for this",
    (d) =>
      `Agent "${d.agent}" is at the site "${d.site}", where only the owner can ask for this. Nothing was changed. ` +
      `"conclave migrate ${d.agent} --home" moves it here.`,
  ),
  agentImmovable: defineError<{ agent: string; reason: string }>(
    409,
    'the agent cannot move between home and a site',
    (d) => `Agent "${d.agent}" cannot move between home and a site: ${d.reason}. Nothing was changed.`,
  ),
  homeIsSelf: defineError<{ site: string }>(
    409,
    'a cluster cannot be a site of itself',
    (d) =>
      'This cluster has made the invitation itself. Nothing was changed. Type the line at the site; for a site on this ' +
      `machine, add "--name ${d.site}" and "--port" with a free port.`,
  ),
  homeRefuses: defineError<{ site: string; cause: string; reason: string }>(
    410,
    "home does not accept a site's invitation: it is expired, used or withdrawn",
    (d) =>
      `Home does not accept the invitation: ${d.reason}. Nothing was changed. "conclave site invite ${d.site}" at home ` +
      'makes a new one.',
  ),
  homeForeign: defineError<{ reason: string }>(
    424,
    'the cluster at the addresses of an invitation is not the home that made it',
    (d) =>
      `The home that made the invitation is not at its addresses (${d.reason}). The secret was not sent, and nothing was ` +
      'changed. Get a new invitation, with "--address" if home is known by another address here.',
  ),
  homeUnreachable: defineError<{ reason: string }>(
    424,
    'no node of home answers at the addresses of an invitation',
    (d) =>
      `Home cannot be reached (${d.reason}). Nothing was changed. Let this cluster connect to one of these addresses, or ` +
      'set HTTPS_PROXY for its nodes. Home opens a port with "conclave up --site-address", or invites with "--relay".',
  ),
  siteExists: defineError<{ site: string }>(
    409,
    'a site of that name has joined',
    (d) =>
      `The site "${d.site}" has joined already. Nothing was changed. Use another name, or "conclave site remove" first.`,
  ),
  homeUnknown: defineError<Record<string, never>>(
    404,
    'this cluster is no site of another one',
    () => 'This cluster is no site of another one. Nothing was changed. "conclave site join" makes it one.',
  ),
  homeExists: defineError<{ site: string }>(
    409,
    'this cluster is a site already',
    (d) =>
      `This cluster is the site "${d.site}" of a home already. Nothing was changed. Run "conclave site leave" first.`,
  ),
});

export const sitesEvents = {
  // Remote sites, at home.
  siteInvited: clusterEvent('info', 'an operator invited a site', { outlivesLog: true }),
  siteJoined: clusterEvent('info', 'a site used its invitation', { outlivesLog: true }),
  siteConnected: clusterEvent('info', 'a site has a link to this cluster'),
  siteAutonomous: clusterEvent(
    'warn',
    'the link to a site is cut; the site goes on by itself, and intents wait for it',
  ),
  siteFrameRefused: reportedEvent(
    'warn',
    'a site sent what this release cannot read: compare the releases of both sides',
  ),
  siteLeft: clusterEvent('warn', 'the owner of a site has ended the connection; the agents stay there', {
    outlivesLog: true,
  }),
  siteRemoved: clusterEvent('info', 'an operator removed a site, or withdrew its invitation', { outlivesLog: true }),
  siteEvent: clusterEvent('info', "an event at a site about this cluster's agents; `details.event` has its kind"),
  siteEventsLost: clusterEvent(
    'warn',
    'a site no longer has some of its events: the link was cut for long, or this cluster was restored',
  ),
  intentAccepted: clusterEvent('info', 'an intent waits for its site'),
  intentApplied: clusterEvent('info', 'an intent has taken effect at its site'),
  intentRefused: clusterEvent('warn', 'a site refused an intent, with the reason; both sides report it'),
  intentUnknown: clusterEvent(
    'warn',
    'a site no longer remembers an intent of this restored cluster: see `conclave site show`',
  ),
  intentsRenumbered: clusterEvent(
    'warn',
    'a site has had intents that this restored cluster has lost: see `conclave site show`',
  ),
  siteMoveBegun: clusterEvent('info', 'an agent is to move to a site, or home; it runs while the site is asked'),
  siteMoveAdvanced: clusterEvent(
    'info',
    'a move to or from a site has reached `details.phase`; tasks of the agent wait',
    { isAwaited: true },
  ),
  siteMoveCommitted: clusterEvent('info', 'the target of a move has the state, and the move can no longer be aborted', {
    isAwaited: true,
  }),
  siteMoveAborted: clusterEvent(
    'warn',
    'a move to or from a site is aborted, with the reason; the agent stays where it was',
    { isAwaited: true },
  ),
  siteMoveEnded: clusterEvent('info', 'both sides of a move have done their part'),
  siteMoveUnconfirmed: clusterEvent(
    'error',
    'a site was lost at the end of a move, and home keeps a sealed copy of the agent: see `conclave agent`',
  ),
  agentSealed: clusterEvent('info', 'an agent of home is stopped at this site, to move home'),
  agentUnsealed: clusterEvent('info', 'a sealed agent runs again, after its move or by the decision of an operator', {
    isAwaited: true,
  }),
  // Remote sites, at the site.
  homeJoined: clusterEvent('info', 'this cluster became a site of another one', { outlivesLog: true }),
  homeConnected: clusterEvent('info', 'the site has a link to its home'),
  homeLost: clusterEvent(
    'warn',
    'the link to home is cut; the site goes on by itself. `conclave site show` has the cause',
  ),
  homeAllowanceSet: clusterEvent('info', 'the owner changed what home may do at this site', { outlivesLog: true }),
  homeLeft: clusterEvent('info', "the site has left its home, or was removed; home's agents are now the owner's", {
    outlivesLog: true,
  }),
  sitesRestored: clusterEvent('info', 'a restored cluster took over the sites of the old one, or its link to home', {
    outlivesLog: true,
  }),
};
