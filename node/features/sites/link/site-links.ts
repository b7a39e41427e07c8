import { type Context, reportLocally } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../../kernel/interface/operation.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { Account } from '../model/account.ts';
import { linkVersion } from '../model/site.ts';
import { tryAgain, withNotice } from '../site-route.ts';
import { sitesOf } from '../state.ts';
import type { Ask } from './call-scope.ts';
import { decodeFrame, type HomeFrame, type SiteFrame, siteFrames } from './frames.ts';
import { LateAccount } from './late-account.ts';
import { Line } from './line.ts';
import { LinkCalls, type TasksSentMs } from './link-calls.ts';
import { Pace } from './pace.ts';
import { withoutControls } from './site-texts.ts';

interface Accepted {
  line: Line<HomeFrame>;
  siteId: string;
  /** Name of the link in the log, unique in the cluster. */
  id: string;
  /** The site's `linkVersion` when the link was accepted. */
  replaces: string;
  /** The account that has no receipt yet; `isPassedOn` once it is on its way to the leader. */
  account?: { body: Account; isPassedOn: boolean } | undefined;
  /** Id of the latest intent that the site was poked for, or that of the site once it is removed. */
  pokedFor?: string | undefined;
  /** The wait for the next account, from a receipt on. */
  late?: LateAccount | undefined;
  calls: LinkCalls;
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
  /** By site id, until the site is removed. */
  readonly #tasksSentMs = new Map<string, TasksSentMs>();

  constructor(context: Context, state: ClusterState, ask: Ask) {
    this.#context = context;
    this.#state = state;
    this.#ask = ask;
  }

  onAccepted(link: string, siteId: string): void {
    for (const older of this.#links.values()) if (older.siteId === siteId) this.#close(older);
    const line = new Line<HomeFrame>(this.#context, link);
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
    if (frame?.type === 'account') this.#onAccount(accepted, frame.account, bytes.byteLength);
    else if (frame?.type === 'answer') accepted.calls.onAnswer(frame.id, frame.outcome);
    else if (frame?.type === 'left') {
      this.#close(accepted);
      this.#ask({ type: 'siteLeft', siteId: accepted.siteId }, () => {});
    }
    // Accounts are the only heartbeats that the leader sees, so it would mistake congestion for a partition.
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

  #onAccount(accepted: Accepted, body: Account, bytes: number): void {
    if (accepted.account !== undefined) return this.#refuse(accepted, 'an account came before the last receipt');
    const pace = this.#paces.get(accepted.siteId) ?? new Pace(this.#context);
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
          accepted.late = new LateAccount(this.#context, account.body, toldMs, accepted.calls.last);
          this.#onTaken(accepted, outcome);
        });
      }
    }
  }

  #passOn({ siteId, id: link, replaces, line }: Accepted, account: Account, done: Done<'siteAccount'>): void {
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
    // A site learns of its removal from the answer to an account, too.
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
