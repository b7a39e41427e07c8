import { type Context, reportLocally } from '../interface/context.ts';
import type { Done, OperationOf, Outcome } from '../interface/operation.ts';
import { errors, refusal } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import type { Account, SiteCall } from '../model/sites/account.ts';
import { siteLimits } from '../model/sites/limits.ts';
import { linkVersion } from '../model/sites/site.ts';
import type { ClusterState } from '../state-machine/cluster-state.ts';
import type { Ask } from './call-scope.ts';
import {
  type CallOutcome,
  decodeFrame,
  encodeFrame,
  type HomeFrame,
  type SiteFrame,
  siteFrames,
  tryAgain,
} from './frames.ts';
import { Line } from './line.ts';
import { Pace } from './pace.ts';
import { errorOfSite, withoutControls } from './site-texts.ts';

interface OpenCall {
  request: string;
  bytes: number;
  deadlineMs: number;
  done: Done<'siteCall'>;
}

interface Accepted {
  line: Line<HomeFrame>;
  siteId: string;
  /** Name of the link in the log, unique in the cluster. */
  id: string;
  /** The site's `linkVersion` when the link was accepted. */
  replaces: string;
  /** The account that has no receipt yet; `isPassedOn` once it is on its way to the leader. */
  account?: { body: Account; isPassedOn: boolean } | undefined;
  /** Id of the latest intent that the site was poked for. */
  pokedFor?: string | undefined;
  /** The calls without an answer by their number on the link, and these numbers by request. */
  calls: Map<number, OpenCall>;
  numbers: Map<string, number>;
  callBytes: number;
}

/**
 * SiteLinks holds the links that sites have opened to this node of home, which need not be the leader. It passes each
 * account to the leader and the receipt back, so a link outlives a change of leader.
 */
export class SiteLinks {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #ask: Ask;
  /** By the host's name of the link; at most one for each site. */
  readonly #links = new Map<string, Accepted>();
  /** By site id, for as long as the site's accounts count. */
  readonly #paces = new Map<string, Pace>();
  #calls = 0;

  constructor(context: Context, state: ClusterState, ask: Ask) {
    this.#context = context;
    this.#state = state;
    this.#ask = ask;
  }

  onAccepted(link: string, siteId: string): void {
    for (const older of this.#links.values()) if (older.siteId === siteId) this.#close(older);
    const line = new Line<HomeFrame>(this.#context, link);
    const id = `${this.#context.start}/${link}`;
    const replaces = linkVersion(this.#state.sites.withId(siteId));
    this.#links.set(link, { line, siteId, id, replaces, calls: new Map(), numbers: new Map(), callBytes: 0 });
  }

  #close({ line: { link } }: Accepted): void {
    this.#context.out.push({ type: 'closeLink', link });
    this.onClosed(link);
  }

  onClosed(link: string): void {
    const calls = this.#links.get(link)?.calls.values() ?? [];
    this.#links.delete(link);
    for (const { done } of calls) done(tryAgain);
  }

  onFrame(link: string, bytes: Uint8Array): void {
    const accepted = this.#links.get(link);
    if (accepted === undefined) return;
    const frame = decodeFrame<SiteFrame>(bytes, siteFrames);
    if (typeof frame === 'string') return this.#refuse(accepted, frame);
    accepted.line.heardMs = this.#context.nowMs;
    if (frame?.type === 'account') accepted.line.adopt(frame.silentMs);
    if (frame?.type === 'account') this.#onAccount(accepted, frame.account, bytes.byteLength);
    else if (frame?.type === 'answer') this.#onAnswer(accepted, frame.id, frame.outcome);
    else if (frame?.type === 'left') {
      this.#close(accepted);
      this.#ask({ type: 'siteLeft', siteId: accepted.siteId }, () => {});
    }
  }

  #refuse(accepted: Accepted, reason: string): void {
    const site = this.#state.sites.withId(accepted.siteId)?.name ?? accepted.siteId;
    reportLocally(this.#context, 'siteFrameRefused', `the link of the site ${site} is closed: ${reason}`, {
      site,
      reason,
    });
    this.#close(accepted);
  }

  #onAccount(accepted: Accepted, body: Account, bytes: number): void {
    if (accepted.account !== undefined) return this.#refuse(accepted, 'an account came before the last receipt');
    const pace = this.#paces.get(accepted.siteId) ?? new Pace(this.#context);
    this.#paces.set(accepted.siteId, pace);
    pace.charge(body.events.length, bytes);
    accepted.account = { body: withoutControls(body), isPassedOn: false };
  }

  /** Does what follows from the state and the time. Called after every event. */
  reconcile(): void {
    for (const accepted of this.#links.values()) {
      const { line, account, siteId, replaces } = accepted;
      if (line.isSilent) this.#close(accepted);
      else if (account === undefined) this.#pokeIfNew(accepted);
      else if (!account.isPassedOn && this.#paces.get(siteId)?.isThrottled !== true) {
        account.isPassedOn = true;
        const from = { siteId, link: accepted.id, node: this.#context.self, replaces };
        this.#ask({ type: 'siteAccount', ...from, account: account.body, ttlMs: line.silentMs }, (outcome) =>
          this.#onTaken(accepted, outcome as Outcome<'siteAccount'>),
        );
      }
    }
  }

  tick(): void {
    for (const [siteId, pace] of this.#paces) if (pace.isEmpty) this.#paces.delete(siteId);
    for (const accepted of this.#links.values()) {
      accepted.line.pingIfQuiet();
      for (const [id, { deadlineMs }] of accepted.calls)
        if (this.#context.nowMs >= deadlineMs) this.#take(accepted, id);
    }
  }

  #pokeIfNew(accepted: Accepted): void {
    const latest = this.#state.sites.withId(accepted.siteId)?.pending.at(-1)?.id;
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
  call(request: string, { site, call, ttlMs }: OperationOf<'siteCall'>, done: Done<'siteCall'>): void {
    const present = this.#state.sites.get(site)?.link?.id;
    const accepted = this.#links.values().find(({ id }) => id === present);
    if (accepted === undefined) return done(tryAgain);
    const known = accepted.calls.get(accepted.numbers.get(request) ?? 0);
    if (known !== undefined) return void (known.done = done);
    this.#calls += 1;
    const id = this.#calls;
    const frame = encodeFrame({ type: 'call', id, call });
    const share = shareOf(call);
    const callsMax = share * siteLimits.callsMax;
    const callBytesMax = share * siteLimits.callBytesMax;
    const bytes = frame.byteLength;
    const bytesMax = limits.answerBytesMax;
    if (bytes > bytesMax) return done(refusal(errors.bodyTooLarge({ what: 'a request to a site', bytesMax })));
    // An earlier attempt may have reached the site, so a full link is no reason to say that nothing was changed.
    if (accepted.calls.size >= callsMax || accepted.callBytes + bytes > callBytesMax) return done(tryAgain);
    accepted.calls.set(id, { request, bytes, deadlineMs: this.#context.nowMs + ttlMs, done });
    accepted.numbers.set(request, id);
    accepted.callBytes += bytes;
    accepted.line.sendBytes(frame);
  }

  #onAnswer(accepted: Accepted, id: number, outcome: CallOutcome): void {
    const call = this.#take(accepted, id);
    call?.done(
      outcome.ok ? { ok: true, result: { value: outcome.value } } : { ok: false, error: errorOfSite(outcome.error) },
    );
  }

  #take(accepted: Accepted, id: number): OpenCall | undefined {
    const call = accepted.calls.get(id);
    if (call === undefined) return undefined;
    accepted.calls.delete(id);
    accepted.numbers.delete(call.request);
    accepted.callBytes -= call.bytes;
    return call;
  }
}

/** The part of a link's room that a call may use. Waiting tasks must leave room for the calls that end their wait. */
function shareOf(call: SiteCall): number {
  if ('move' in call) return 1;
  return call.kind === 'taskCancel' || call.kind === 'tasks' ? siteLimits.cancelCallsShare : siteLimits.agentCallsShare;
}
