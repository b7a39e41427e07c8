import { type Context, reportLocally } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { siteLimits } from '../limits.ts';
import { namesKept } from '../log/site-apply.ts';
import {
  type Directive,
  isJoined,
  linkVersion,
  type OfLink,
  type Receipt,
  type Site,
  type SiteLoad,
  type SiteStatus,
  type StatusReport,
} from '../model.ts';
import { tryAgain, withNotice } from '../site-route.ts';
import { sitesOf } from '../state.ts';
import type { Ask } from './call-scope.ts';
import {
  decodeFrame,
  type HomeFrame,
  LinkEnd,
  RateLimiter,
  type SiteFrame,
  siteFrames,
  wallMsAt,
  withoutControls,
} from './frames.ts';
import { LinkCalls, type TasksSentMs } from './link-calls.ts';

/**
 * Tells a busy connection from a silent site, while home waits for the next status report on one link. Only traffic
 * that can hold up the status report or its receipt counts. Pings do not: a site sends them also when it hears nothing,
 * or its log hangs.
 */
class LateReport {
  readonly #context: Context;
  readonly #account: StatusReport;
  readonly #lastCall: number;
  /** When the leader last heard of the site, ms. */
  #toldMs: number;
  #answerBytes = 0;
  /** When the first part of an incomplete frame arrived, ms. */
  #partMs: number | undefined;

  /** `account` was passed to the leader at `toldMs`, and its receipt follows the call with the number `lastCall`. */
  constructor(context: Context, account: StatusReport, toldMs: number, lastCall: number) {
    this.#context = context;
    // Without a serial number, a status or events, it changes nothing in the log, and cannot open a link.
    this.#account = { ...account, serial: 0, status: undefined, events: [] };
    this.#toldMs = toldMs;
    this.#lastCall = lastCall;
  }

  /**
   * Returns the status report to repeat to the leader, if the next one is late and this frame, or part of one, shows
   * why.
   */
  onFrame(frame: SiteFrame | undefined, bytes: number, heartbeatMs: number): StatusReport | undefined {
    const { nowMs, settings } = this.#context;
    const isSlowFrame = nowMs - (this.#partMs ?? nowMs) >= settings.tickMs;
    this.#partMs = bytes === 0 ? (this.#partMs ?? nowMs) : undefined;
    if (frame?.type === 'answer' && frame.id <= this.#lastCall) this.#answerBytes += bytes;
    const isBusy = isSlowFrame || frame?.type === 'waiting' || this.#answerBytes >= siteLimits.busyAnswerBytesMin;
    if (!isBusy || nowMs - this.#toldMs < 2 * heartbeatMs) return undefined;
    this.#toldMs = nowMs;
    this.#answerBytes = 0;
    return this.#account;
  }
}

interface Accepted {
  line: LinkEnd<HomeFrame>;
  siteId: string;
  /** Name of the link in the log, unique in the cluster. */
  id: string;
  /** The site's `linkVersion` when the link was accepted. */
  replaces: string;
  /** The status report that has no receipt yet; `isPassedOn` once it is on its way to the leader. */
  account?: { body: StatusReport; isPassedOn: boolean } | undefined;
  /** Id of the latest directive that the site was poked for, or that of the site once it is removed. */
  pokedFor?: string | undefined;
  /** The wait for the next status report, from a receipt on. */
  late?: LateReport | undefined;
  calls: LinkCalls;
}

/**
 * SiteLinks holds the links that sites have opened to this node of home, which need not be the leader. It passes each
 * status report to the leader and the receipt back, so a link outlives a change of leader.
 */
export class SiteLinks {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #ask: Ask;
  /** By the host's name of the link; at most one for each site. */
  readonly #links = new Map<string, Accepted>();
  /** By site id, for as long as the site's status reports count. */
  readonly #paces = new Map<string, RateLimiter>();
  /** By site id, until the site is removed. */
  readonly #tasksSentMs = new Map<string, TasksSentMs>();

  constructor(context: Context, state: ClusterState, ask: Ask) {
    this.#context = context;
    this.#state = state;
    this.#ask = ask;
  }

  onAccepted(link: string, siteId: string): void {
    for (const older of this.#links.values()) if (older.siteId === siteId) this.#close(older);
    const line = new LinkEnd<HomeFrame>(this.#context, link);
    const id = `${this.#context.start}/${link}`;
    const replaces = linkVersion(sitesOf(this.#state).withId(siteId));
    const tasksSentMs = this.#tasksSentMs.get(siteId) ?? new Map<string, number>();
    this.#tasksSentMs.set(siteId, tasksSentMs);
    const calls = new LinkCalls(this.#context, tasksSentMs, (bytes) => line.sendBytes(bytes));
    this.#links.set(link, { line, siteId, id, replaces, calls });
  }

  #close({ line: { link } }: Accepted): void {
    this.#context.out.push({ type: 'closeLink', link, urgent: true });
    this.onClosed(link);
  }

  onClosed(link: string): void {
    const calls = this.#links.get(link)?.calls;
    this.#links.delete(link);
    calls?.onClosed();
  }

  onFrame(link: string, bytes: Uint8Array): void {
    const accepted = this.#links.get(link);
    if (accepted === undefined) return;
    const frame = decodeFrame<SiteFrame>(bytes, siteFrames);
    if (typeof frame === 'string') return this.#refuse(accepted, frame);
    accepted.line.heardMs = this.#context.nowMs;
    if (frame?.type === 'account') accepted.line.adopt(frame.silentMs);
    if (frame?.type === 'account') this.#onReport(accepted, frame.account, bytes.byteLength);
    else if (frame?.type === 'answer') accepted.calls.onAnswer(frame.id, frame.outcome);
    else if (frame?.type === 'left') {
      this.#close(accepted);
      this.#ask({ type: 'siteLeft', siteId: accepted.siteId }, () => {});
    }
    // Status reports are the only heartbeats that the leader sees, so it would mistake congestion for a partition.
    const repeated = accepted.late?.onFrame(frame, bytes.byteLength, accepted.line.heartbeatMs);
    if (repeated !== undefined) this.#passOn(accepted, repeated, () => {});
  }

  #refuse(accepted: Accepted, reason: string): void {
    const site = sitesOf(this.#state).withId(accepted.siteId)?.name ?? accepted.siteId;
    reportLocally(this.#context, 'siteFrameRefused', `the link of the site ${site} is closed: ${reason}`, {
      site,
      reason,
    });
    this.#close(accepted);
  }

  #onReport(accepted: Accepted, body: StatusReport, bytes: number): void {
    if (accepted.account !== undefined) return this.#refuse(accepted, 'an account came before the last receipt');
    const pace = this.#paces.get(accepted.siteId) ?? new RateLimiter(this.#context);
    this.#paces.set(accepted.siteId, pace);
    pace.charge(body.events.length, bytes);
    accepted.late = undefined;
    accepted.account = { body: withoutControls(body), isPassedOn: false };
  }

  /** Does what follows from the state and the time. Called after every event. */
  reconcile(): void {
    for (const accepted of this.#links.values()) {
      const { line, account, siteId } = accepted;
      if (line.isSilent) this.#close(accepted);
      else if (account === undefined) this.#pokeIfNew(accepted);
      else if (!account.isPassedOn && this.#paces.get(siteId)?.isThrottled !== true) {
        account.isPassedOn = true;
        const toldMs = this.#context.nowMs;
        this.#passOn(accepted, account.body, (outcome) => {
          accepted.late = new LateReport(this.#context, account.body, toldMs, accepted.calls.last);
          this.#onTaken(accepted, outcome);
        });
      }
    }
  }

  #passOn({ siteId, id: link, replaces, line }: Accepted, account: StatusReport, done: Done<'siteAccount'>): void {
    const from = { siteId, link, node: this.#context.self, replaces };
    this.#ask({ type: 'siteAccount', ...from, account, ttlMs: line.silentMs }, done as Done);
  }

  tick(): void {
    for (const [siteId, pace] of this.#paces) if (pace.isEmpty) this.#paces.delete(siteId);
    for (const siteId of this.#tasksSentMs.keys()) {
      if (sitesOf(this.#state).withId(siteId) === undefined) this.#tasksSentMs.delete(siteId);
    }
    for (const accepted of this.#links.values()) {
      accepted.line.pingIfQuiet();
      accepted.calls.tick();
    }
  }

  #pokeIfNew(accepted: Accepted): void {
    const sites = sitesOf(this.#state);
    // A site learns of its removal from the answer to a status report, too.
    const latest = sites.removedWithId(accepted.siteId)?.id ?? sites.withId(accepted.siteId)?.pending.at(-1)?.id;
    if (latest === undefined || latest === accepted.pokedFor) return;
    accepted.pokedFor = latest;
    accepted.line.send({ type: 'poke' });
  }

  /** A node that reaches no leader closes the link: another node of home may be with the majority. */
  #onTaken(accepted: Accepted, outcome: Outcome<'siteAccount'>): void {
    if (this.#links.get(accepted.line.link) !== accepted) return;
    accepted.account = undefined;
    if (!outcome.ok) return this.#close(accepted);
    const { result } = outcome;
    const { siteSilentMs: silentMs } = this.#context.settings;
    if ('receipt' in result) return accepted.line.send({ type: 'receipt', receipt: result.receipt, silentMs });
    if (result.end === 'removed') accepted.line.send({ type: 'removed' });
    this.#close(accepted);
  }

  /** Sends a call over the site's link. `request` is unique in the cluster: a known one is a repetition. */
  call(request: string, operation: OperationOf<'siteCall'>, done: Done<'siteCall'>): void {
    const calls = this.callsTo(operation.site);
    const { attempt } = operation;
    if (calls !== undefined) calls.add(request, operation, done);
    else done(attempt === undefined ? tryAgain : withNotice({ is: 'unlinked', attempt }));
  }

  onDisconnected(node: NodeId): void {
    for (const { calls } of this.#links.values()) calls.onDisconnected(node);
  }

  /** Undefined unless this node holds the site's link. */
  callsTo(site: string): LinkCalls | undefined {
    const present = sitesOf(this.#state).get(site)?.link?.id;
    return this.#links.values().find(({ id }) => id === present)?.calls;
  }
}

/** A status report takes three rounds at most: the link, what it reports, and new numbers. */
const roundsMax = 4;
/** Makes the node that holds the link send the status report again. */
const reportAgain = refusal(errors.leaderUnknown({}));

/**
 * ReportRecorder writes what is new in the status reports of sites into the log, on home's leader, and records a cut
 * connection when the status reports stop. A status report may arrive twice, or at two leaders: the log takes each part
 * once, by its number.
 */
export class ReportRecorder {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  /**
   * By site id: when its last status report arrived, or this node began to lead; and what the log does not keep, its
   * load and the `silentMs` of its link, which is the time limit of a status report.
   */
  readonly #heard = new Map<string, { atMs: number; load?: SiteLoad; silentMs?: number }>();

  constructor(context: Context, log: ReplicatedLog) {
    this.#context = context;
    this.#log = log;
  }

  loadOf({ id }: Site): SiteLoad | undefined {
    return this.#heard.get(id)?.load;
  }

  /** Answers once the log has all that the status report reports. */
  take(operation: OperationOf<'siteAccount'>, done: Done<'siteAccount'>, round = 0): void {
    const { siteId, link, node, account } = operation;
    const sites = sitesOf(this.#log.state);
    const site = sites.withId(siteId);
    const isRemoved = site?.hasLeft === true || sites.removedWithId(siteId) !== undefined;
    const isPresent = site?.link?.id === link;
    if (site === undefined || !isJoined(site) || (!isPresent && (round > 0 || !mayOpenLink(site, operation))))
      return done({ ok: true, result: { end: isRemoved ? 'removed' : 'replaced' } });
    this.#heard.set(siteId, { atMs: this.#context.nowMs, load: account.load, silentMs: operation.ttlMs });
    const { cluster, eventsFrom } = account;
    const drafts: Draft[] = isPresent
      ? newsOf(this.#log.state, site, account, { siteId, link })
      : [{ kind: 'siteLink', siteId, link, node, cluster, eventsFrom }];
    if (drafts.length === 0) return done({ ok: true, result: { receipt: receiptOf(site) } });
    if (round >= roundsMax) return done(reportAgain);
    // The next round reads from the state what the log has taken, so the results do not matter.
    let open = drafts.length;
    const onResult = (): void => {
      open -= 1;
      if (open > 0) return;
      if (this.#log.mayLead()) this.take(operation, done, round + 1);
      else done(reportAgain);
    };
    for (const draft of drafts) this.#log.propose(draft, onResult);
  }

  tick(): void {
    const sites = sitesOf(this.#log.state);
    if (sites.size === 0 || !this.#log.mayLead()) return this.#heard.clear();
    const { nowMs, settings } = this.#context;
    for (const { id, link } of sites.values()) {
      if (link === undefined) continue;
      const heard = this.#heard.get(id) ?? { atMs: nowMs };
      this.#heard.set(id, heard);
      if (nowMs - heard.atMs < Math.max(settings.siteSilentMs, heard.silentMs ?? 0)) continue;
      const sinceMs = wallMsAt(this.#context, heard.atMs);
      this.#log.proposeOnce('siteCut', id, { kind: 'siteCut', siteId: id, link: link.id, sinceMs });
    }
    if (this.#heard.size <= sites.size) return;
    for (const id of this.#heard.keys()) if (sites.withId(id) === undefined) this.#heard.delete(id);
  }
}

/**
 * Whether a status report may make its link the current one. A delayed status report must not replace a later link: its
 * stale status would release the names of agents that have come to the site since. A site that is refused dials again.
 */
const mayOpenLink = (site: Site, { account, replaces }: OperationOf<'siteAccount'>): boolean =>
  account.serial === 1 && replaces === linkVersion(site);

/** A known status is logged again if it lacks an agent whose name was kept for a move that has ended since. */
const changesState = (state: ClusterState, site: Site, status: SiteStatus): boolean =>
  (status !== site.status && JSON.stringify(status) !== JSON.stringify(site.status)) ||
  namesKept(state, site, status).length < (site.named?.length ?? 0);

/** The commands for what the log lacks of a status report. */
function newsOf(state: ClusterState, site: Site, account: StatusReport, of: OfLink): Draft[] {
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
 * Settles the pending directives that the site has had. They are recognized by id: after a restore of home, the site
 * has had other directives under the same numbers. A directive that is older than the site's memory may be of either
 * kind.
 */
function outcomesOf({ pending }: Site, { outcomes, outcomesFrom, cursor }: StatusReport, of: OfLink): Draft[] {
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

function eventsOf({ eventsSettled }: Site, { events, eventsFrom }: StatusReport, of: OfLink): Draft[] {
  const lost =
    eventsFrom > eventsSettled + 1 ? [{ kind: 'siteEventsLost' as const, ...of, through: eventsFrom - 1 }] : [];
  const numbered = events.map((event, at) => ({ kind: 'siteEvent' as const, ...of, number: eventsFrom + at, event }));
  return [...lost, ...numbered.filter(({ number }) => number > eventsSettled)];
}

function receiptOf({ settled, eventsSettled, pending }: Site): Receipt {
  const intents: Directive[] = [];
  let total = 0;
  for (const { id, number, order, length } of pending) {
    total += length;
    if (intents.length > 0 && total > siteLimits.frameDirectivesLengthMax) break;
    intents.push({ id, number, order });
  }
  return { settled, eventsSettled, intents };
}
