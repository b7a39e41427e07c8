import { Type } from 'typebox';
import type { StepName } from '../../agents/model/branch.ts';
import { invitationLimits } from '../../features/access/invitations.ts';
import type { AgentView } from '../../kernel/interface/views.ts';
import { limits } from '../../kernel/model/settings.ts';
import { anyConsistency, clusterUrl, defineOperation } from '../../kernel/operation.ts';
import { flag, Id, list, optional, text, textUpTo, typed, whole } from '../../kernel/schema.ts';
import type { Fields } from '../../lib/json.ts';
import { restoreLimits } from '../backup/limits.ts';
import type { RestoreStatus } from '../backup/operations.ts';
import { PieceStart } from '../backup/operations.ts';
import { Parted, ShownHome, ShownSite } from './answers.ts';
import type { DirectiveView, HomeView, Receipt, SiteKey, SiteView } from './model.ts';
import {
  Addresses,
  AllowanceChanges,
  Call,
  Credentials,
  HomeContact,
  Invitation,
  Key,
  Sha256,
  SiteName,
  StatusReportSchema,
  Tie,
  UserOrder,
  upTo,
  worded,
} from './schemas.ts';

const site = SiteName;
const ttlMs = upTo(limits.taskTtlMsMax, 1);

export const operations = {
  // At home.
  /** Replaces an unused invitation of the same name. `validMs` is a duration, so that only the leader's clock counts. */
  siteInvite: defineOperation({
    kind: 'command',
    input: {
      invitation: Invitation,
      validMs: worded(upTo(invitationLimits.validMsMax, 1), 'duration: at most a year'),
    },
    output: typed<SiteView>(),
  }),
  siteKey: defineOperation({ kind: 'query', input: { id: Id }, output: typed<SiteKey>() }),
  /** Pins the site to a key. The same key may repeat this. `checksOnly` changes nothing. */
  siteRedeem: defineOperation({
    kind: 'command',
    input: { id: Id, secretHash: Sha256, publicKey: Key, checksOnly: optional(flag()) },
    output: Type.Object({ site: text(), cluster: text() }),
  }),
  sites: defineOperation({
    kind: 'query',
    input: {},
    output: typed<SiteView[]>(),
    route: {
      method: 'GET',
      url: `${clusterUrl}/sites`,
      summary: 'Lists the remote sites, and the invitations for them',
      answer: list(ShownSite),
      listedAs: 'sites',
      ...anyConsistency,
    },
  }),
  site: defineOperation({ kind: 'query', input: { site }, output: typed<SiteView>() }),
  /** Answered once home's log has the directive, also while the connection is cut. */
  siteOrder: defineOperation({
    kind: 'command',
    input: { site, request: optional(textUpTo(256)), contentHash: optional(Type.Integer()), order: UserOrder },
    output: typed<{ intent: DirectiveView }>(),
  }),
  /** Removes a site or its invitation. */
  siteRemove: defineOperation({ kind: 'command', input: { site }, output: Parted }),
  /**
   * Moves an agent to a site or, without `site`, home. Answered when the move has ended, or within 10 s; with `wait`
   * false, as soon as it has begun.
   */
  siteMove: defineOperation({
    kind: 'command',
    input: { agent: Id, site: optional(site), wait: optional(flag()) },
    output: typed<{ agent: AgentView }>(),
  }),
  /**
   * Sends a request to the site's leader, again if it may be lost. `attempt` counts from 1: the entry node wants to be
   * told if this attempt does not leave home. `name`: the agent's name in the request. The caller has to check `value`,
   * which is as the site sent it.
   */
  siteCall: defineOperation({
    kind: 'call',
    runsOn: 'target',
    isUrgent: true,
    input: { site, call: Call, ttlMs, attempt: optional(whole()), name: optional(text()) },
    output: typed<{ value: Fields }>(),
  }),
  /**
   * From the node that holds a link to the leader: what the site has sent. `replaces`: the site's `linkVersion` when that
   * node accepted the link. The end `replaced` says that the link is not the site's present one.
   */
  siteAccount: defineOperation({
    kind: 'call',
    isUrgent: true,
    input: { siteId: Id, node: Id, link: textUpTo(512), replaces: textUpTo(512), ttlMs, account: StatusReportSchema },
    output: typed<{ receipt: Receipt } | { end: 'replaced' | 'removed' }>(),
  }),
  siteLeft: defineOperation({ kind: 'call', input: { siteId: Id }, output: Type.Object({}) }),

  // At a site.
  homeJoin: defineOperation({
    kind: 'command',
    input: { home: HomeContact, allow: optional(AllowanceChanges) },
    output: typed<HomeView>(),
  }),
  /** With `siteId`, it is refused when the site has another home by then. */
  homeAddresses: defineOperation({
    kind: 'command',
    input: { addresses: Addresses, credentials: optional(Credentials), siteId: optional(Id) },
    output: typed<HomeView>(),
  }),
  home: defineOperation({
    kind: 'query',
    input: {},
    output: typed<HomeView>(),
    route: {
      method: 'GET',
      url: `${clusterUrl}/home`,
      summary: 'Returns the home of this site, and what it may do here',
      answer: ShownHome,
      errors: ['homeUnknown'],
      ...anyConsistency,
    },
  }),
  homeAllow: defineOperation({ kind: 'command', input: { allow: AllowanceChanges }, output: typed<HomeView>() }),
  homeLeave: defineOperation({
    kind: 'command',
    input: {},
    output: Parted,
    route: {
      method: 'DELETE',
      url: `${clusterUrl}/home`,
      role: 'admin',
      summary: 'Ends the connection of this site to its home',
      description: "Home's agents go on, as the owner's. Home learns of it if the site is connected.",
      errors: ['homeUnknown'],
    },
  }),

  /** Lets a restored cluster take over the sites of its backup, or its link to a home. */
  restoreTies: defineOperation({
    kind: 'command',
    input: { id: Id, ties: Type.Array(Tie, { maxItems: restoreLimits.recordsMax }) },
    output: typed<RestoreStatus>(),
  }),

  // From a leader to the host of an agent that is sealed for a move.
  /** Its last step. `receivers`: the names to which it has open messages. */
  sealedStep: defineOperation({
    kind: 'call',
    runsOn: 'host',
    input: { agent: Id, move: whole(), ttlMs },
    output: typed<StepName & { receivers: string[] }>(),
  }),
  /** The piece of its rows that begins at the key `from`. `sequence` is that of its last step. */
  sealedPiece: defineOperation({
    kind: 'call',
    runsOn: 'host',
    input: { agent: Id, move: whole(), sequence: whole(), from: PieceStart, ttlMs },
    output: typed<{ piece: Uint8Array }>(),
  }),
};
