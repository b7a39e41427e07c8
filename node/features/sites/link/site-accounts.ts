import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import { namesKept } from '../log/account-apply.ts';
import type { Account, Receipt, SiteLoad, SiteStatus } from '../model/account.ts';
import type { Intent } from '../model/intent.ts';
import { siteLimits } from '../model/limits.ts';
import { isJoined, linkVersion, type OfLink, type Site } from '../model/site.ts';
import { sitesOf } from '../state.ts';
import { wallMsAt } from './line.ts';

/** An account takes three rounds at most: the link, what it reports, and new numbers. */
const roundsMax = 4;
/** Makes the node that holds the link send the account again. */
const accountAgain = refusal(errors.leaderUnknown({}));

/**
 * SiteAccounts writes what is new in the accounts of sites into the log, on home's leader, and records a cut line when
 * the accounts stop. An account may arrive twice, or at two leaders: the log takes each part once, by its number.
 */
export class SiteAccounts {
  readonly #context: Context;
  readonly #decisions: Decisions;
  /**
   * By site id: when its last account arrived, or this node began to lead; and what the log does not keep, its load and
   * the `silentMs` of its link, which is the time limit of an account.
   */
  readonly #heard = new Map<string, { atMs: number; load?: SiteLoad; silentMs?: number }>();

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  loadOf({ id }: Site): SiteLoad | undefined {
    return this.#heard.get(id)?.load;
  }

  /** Answers once the log has all that the account reports. */
  take(operation: OperationOf<'siteAccount'>, done: Done<'siteAccount'>, round = 0): void {
    const { siteId, link, node, account } = operation;
    const sites = sitesOf(this.#decisions.state);
    const site = sites.withId(siteId);
    const isRemoved = site?.hasLeft === true || sites.removedWithId(siteId) !== undefined;
    const isPresent = site?.link?.id === link;
    if (site === undefined || !isJoined(site) || (!isPresent && (round > 0 || !mayOpenLink(site, operation))))
      return done({ ok: true, result: { end: isRemoved ? 'removed' : 'replaced' } });
    this.#heard.set(siteId, { atMs: this.#context.nowMs, load: account.load, silentMs: operation.ttlMs });
    const { cluster, eventsFrom } = account;
    const drafts: Draft[] = isPresent
      ? newsOf(this.#decisions.state, site, account, { siteId, link })
      : [{ kind: 'siteLink', siteId, link, node, cluster, eventsFrom }];
    if (drafts.length === 0) return done({ ok: true, result: { receipt: receiptOf(site) } });
    if (round >= roundsMax) return done(accountAgain);
    // The next round reads from the state what the log has taken, so the results do not matter.
    let open = drafts.length;
    const onResult = (): void => {
      open -= 1;
      if (open > 0) return;
      if (this.#decisions.mayLead()) this.take(operation, done, round + 1);
      else done(accountAgain);
    };
    for (const draft of drafts) this.#decisions.propose(draft, onResult);
  }

  tick(): void {
    const sites = sitesOf(this.#decisions.state);
    if (sites.size === 0 || !this.#decisions.mayLead()) return this.#heard.clear();
    const { nowMs, settings } = this.#context;
    for (const { id, link } of sites.values()) {
      if (link === undefined) continue;
      const heard = this.#heard.get(id) ?? { atMs: nowMs };
      this.#heard.set(id, heard);
      if (nowMs - heard.atMs < Math.max(settings.siteSilentMs, heard.silentMs ?? 0)) continue;
      const sinceMs = wallMsAt(this.#context, heard.atMs);
      this.#decisions.proposeOnce('siteCut', id, { kind: 'siteCut', siteId: id, link: link.id, sinceMs });
    }
    if (this.#heard.size <= sites.size) return;
    for (const id of this.#heard.keys()) if (sites.withId(id) === undefined) this.#heard.delete(id);
  }
}

/**
 * Whether an account may make its link the present one. A delayed account must not replace a later link: its stale status
 * would release the names of agents that have come to the site since. A site that is refused dials again.
 */
const mayOpenLink = (site: Site, { account, replaces }: OperationOf<'siteAccount'>): boolean =>
  account.serial === 1 && replaces === linkVersion(site);

/** A known status is logged again if it lacks an agent whose name was kept for a move that has ended since. */
const changesState = (state: ClusterState, site: Site, status: SiteStatus): boolean =>
  (status !== site.status && JSON.stringify(status) !== JSON.stringify(site.status)) ||
  namesKept(state, site, status).length < (site.named?.length ?? 0);

/** The commands for what the log lacks of an account. */
function newsOf(state: ClusterState, site: Site, account: Account, of: OfLink): Draft[] {
  // A site leaves out a status that has not changed.
  const { serial, status = site.status, cursor } = account;
  const settling = outcomesOf(site, account, of);
  const isLater = serial > (site.link?.serial ?? 0);
  const isNews = status !== undefined && isLater && changesState(state, site, status);
  return [
    // The status comes first: a user who sees an outcome or an event finds what it has led to.
    ...(isNews ? [{ kind: 'siteStatus' as const, ...of, serial, status }] : []),
    ...settling,
    ...(settling.length === 0 && cursor > site.settled ? [{ kind: 'intentsRenumber' as const, ...of, cursor }] : []),
    ...eventsOf(site, account, of),
  ];
}

/**
 * Settles the pending intents that the site has had. They are recognized by id: after a restore of home, the site has
 * had other intents under the same numbers. An intent that is older than the site's memory may be of either kind.
 */
function outcomesOf({ pending }: Site, { outcomes, outcomesFrom, cursor }: Account, of: OfLink): Draft[] {
  const drafts: Draft[] = [];
  for (const { id, number } of pending) {
    const known = outcomes.find((outcome) => outcome.id === id);
    const settle = { kind: 'intentSettle' as const, ...of, id };
    if (known?.refusal !== undefined) drafts.push({ ...settle, outcome: 'refused', reason: known.refusal });
    else if (known !== undefined) drafts.push({ ...settle, outcome: 'applied' });
    else if (number <= cursor && number < outcomesFrom)
      drafts.push({ ...settle, outcome: 'unknown', reason: 'the site no longer remembers its outcomes of that time' });
    else break;
  }
  return drafts;
}

function eventsOf({ eventsSettled }: Site, { events, eventsFrom }: Account, of: OfLink): Draft[] {
  const lost =
    eventsFrom > eventsSettled + 1 ? [{ kind: 'siteEventsLost' as const, ...of, through: eventsFrom - 1 }] : [];
  const numbered = events.map((event, at) => ({ kind: 'siteEvent' as const, ...of, number: eventsFrom + at, event }));
  return [...lost, ...numbered.filter(({ number }) => number > eventsSettled)];
}

function receiptOf({ settled, eventsSettled, pending }: Site): Receipt {
  const intents: Intent[] = [];
  let total = 0;
  for (const { id, number, order, length } of pending) {
    total += length;
    if (intents.length > 0 && total > siteLimits.frameIntentsLengthMax) break;
    intents.push({ id, number, order });
  }
  return { settled, eventsSettled, intents };
}
