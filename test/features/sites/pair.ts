import { DeletionGuard } from '../../../node/agents/controllers/deletion-guard.ts';
import { undecided } from '../../../node/agents/placement/placement.ts';
import { directivesOf } from '../../../node/features/sites/log/site-apply.ts';
import {
  type Allowance,
  allowanceDefault,
  type Order,
  type OrderOf,
  type Site,
} from '../../../node/features/sites/model.ts';
import { linkEvents, Sites } from '../../../node/features/sites/requests.ts';
import { sitesOf } from '../../../node/features/sites/state.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Done, Operation, OperationOf } from '../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../node/kernel/interface/views.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import type { Result } from '../../../node/kernel/state/applied.ts';
import { applyOnce, type Decided } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { type Draft, decodeCommand, encodeCommand } from '../../../node/kernel/state/command.ts';
import { loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { proposals } from '../../kernel/proposals.ts';

export const secretHash = 'a'.repeat(64);
export const invitation = { id: 's1', site: 'eu-1', secretHash, homeKey: 'home-key', invitedBy: 'ada' };
export const needs = { strategy: 'least_loaded', capabilities: [], holders: 1 };

export const deploy = (group: string, replicas = 1, changes: Partial<OrderOf<'deploy'>> = {}): Order => ({
  kind: 'deploy',
  group,
  replicas,
  agentType: 'trading',
  ...needs,
  ...changes,
});

let starts = 0;

/** A cluster of one leader with the real parts for sites. Its log commits what is proposed at the next step. */
export class Side {
  readonly state = new ClusterState(modules);
  readonly events: NonNullable<Decided['news']>[] = [];
  context = nodeContext();
  sites!: Sites;
  /** Another node leads, which this one learns only from a linearizable read. */
  isDeposed = false;
  /** The accounts that were passed to the leader. */
  readonly accounts: OperationOf<'siteAccount'>[] = [];
  get on() {
    return linkEvents(this.sites);
  }
  #proposed: [Draft, ((result: Result) => void) | undefined][] = [];

  constructor(cluster: string) {
    this.restart(cluster);
  }

  /** Another process leads, which knows only the state: the present one, or that of a backup. */
  restart(cluster = this.context.out.cluster, backup?: Uint8Array): void {
    const { state } = this;
    const { nowMs, wallMs } = this.context;
    if (backup !== undefined) loadState(state, backup);
    this.#proposed = [];
    this.context = nodeContext({ start: `start${++starts}`, nowMs, wallMs });
    this.context.out.cluster = cluster;
    const log = {
      state,
      raft: { term: 1 },
      mayLead: () => true,
      proposedDrafts: () => this.#proposed.values().map(([draft]) => draft),
      read: (done: (isLeader: boolean) => void) => done(!this.isDeposed),
      ...proposals((draft, done: (result: Result) => void) => void this.#proposed.push([draft, done])),
      get decidedIndex() {
        return state.index;
      },
    } as unknown as ReplicatedLog;
    const agent = (id: string) => {
      const record = state.agents.get(id);
      return record && ({ id, type: record.type, status: 'pending', epoch: 0, reason: record.reason } as AgentView);
    };
    this.sites = new Sites({
      context: this.context,
      log,
      loads: new LoadBoard(this.context),
      views: { agent },
      guard: new DeletionGuard(this.context, log, (operation, done) => this.#ask(operation, done)),
      preview: undecided,
      ask: (operation, done) => this.#ask(operation, done),
      builtinTypes: new Map([['trading', 'of the site']]),
    });
  }

  #ask(operation: Operation, done: Done): void {
    if (operation.type === 'siteAccount') {
      this.accounts.push(operation);
      this.sites.accounts.take(operation, done);
    }
    if (operation.type === 'siteLeft') this.apply({ kind: 'siteLeft', siteId: operation.siteId });
  }

  apply(draft: Draft): Result {
    this.state.index += 1;
    const command = decodeCommand(encodeCommand({ ...draft, atMs: this.context.wallMs }), modules);
    const { result, news } = applyOnce(this.state, command, this.state.index);
    if (news !== undefined) this.events.push(news);
    return result;
  }

  step(forMs: number): Effect[] {
    this.context.nowMs += forMs;
    this.context.wallMs += forMs;
    for (const [draft, done] of this.#proposed.splice(0)) {
      const result = this.apply(draft);
      done?.(result);
    }
    this.sites.tick();
    this.sites.reconcile();
    return this.context.out.take();
  }

  eventsOf(kind: string): NonNullable<Decided['news']>[] {
    return this.events.filter((event) => event.kind === kind);
  }
}

/** A home and its site eu-1, with a line between them. */
export class Pair {
  readonly home = new Side('home');
  readonly site = new Side('site');
  /** A cut line drops frames and dials, and tells nobody. */
  isCut = false;
  /** The time of each dial, ms. */
  readonly dials: number[] = [];
  /** The latest link; both ends know it by this name. */
  link = '';

  constructor(allow: Partial<Allowance> = {}) {
    this.home.apply({ kind: 'siteInvite', homeCluster: 'home', invitation, validMs: 60_000 });
    this.home.apply({ kind: 'siteRedeem', id: 's1', secretHash, publicKey: 'site-key' });
    const home = { cluster: 'home', site: 'eu-1', siteId: 's1', credentials: 'keys', addresses: ['there'] };
    this.site.apply({ kind: 'homeJoin', home, allow: { ...allowanceDefault, ...allow } });
  }

  /** The site as home's log has it. */
  get record(): Site {
    return sitesOf(this.home.state).get('eu-1') as Site;
  }

  get outcomes(): string[] {
    return directivesOf(this.record).map(({ number, text, outcome }) => `${number} ${text}: ${outcome}`);
  }

  submit(order: Order, more: { request?: string; contentHash?: number } = {}): Result {
    return this.home.apply({ kind: 'intentAccept', site: 'eu-1', order, origin: this.home.context.start, ...more });
  }

  /** Submits an order, and returns the reason of its refusal, or its outcome. */
  order(order: Order): string {
    this.submit(order);
    this.run();
    const { outcome, reason } = directivesOf(this.record).at(-1) ?? {};
    return String(reason ?? outcome);
  }

  /** Creates the agents of a group at the site, as its leader would. */
  fill(group: string): void {
    const { since, replicas: count, agentType } = this.site.state.groups.get(group) ?? { since: 0, replicas: 0 };
    const mark = { name: group, since };
    const names = { name: undefined, base: group };
    this.site.apply({ kind: 'agentsCreate', ...needs, ...names, agentType: agentType ?? '', count, group: mark });
  }

  run(forMs = 1_500): this {
    for (let ms = 0; ms < forMs; ms += 50) this.step();
    return this;
  }

  step(): void {
    for (const effect of this.site.step(50)) this.#carry(effect, this.site, this.home);
    for (const effect of this.home.step(50)) this.#carry(effect, this.home, this.site);
  }

  #carry(effect: Effect, from: Side, to: Side): void {
    if (effect.type === 'dialHome') {
      const { link, siteId } = effect;
      this.dials.push(from.context.nowMs);
      if (this.isCut) return from.on.linkClosed({ type: 'linkClosed', link, reason: 'no route' });
      this.link = link;
      to.on.linkAccepted({ type: 'linkAccepted', link, siteId });
      from.on.linkOpened({ type: 'linkOpened', link });
    }
    if (this.isCut) return;
    if (effect.type === 'sendFrame') to.on.linkFrame({ ...effect, type: 'linkFrame' });
    if (effect.type === 'closeLink') to.on.linkClosed({ type: 'linkClosed', link: effect.link, reason: 'closed' });
  }
}
