import { mixOf } from '../../../../strategies/mix.ts';
import { strategies } from '../../../../strategies/registry.ts';
import type { DeletionGuard } from '../../../agents/controllers/deletion-guard.ts';
import { hasCode } from '../../../agents/model/agent-type.ts';
import { codeIn, mayExceedTypeLimit, needsTypeEviction } from '../../../agents/placement/deployment.ts';
import { whyNotGroup } from '../../../agents/registry/group-apply.ts';
import type { TypeDemand } from '../../../agents/registry/type-version.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { AgentView } from '../../../kernel/interface/views.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../../kernel/membership/load-board.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { refuse } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import type { MemberTable } from '../../../kernel/state/member-table.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { delayAfter } from '../../../lib/backoff.ts';
import type { Changes } from '../../../lib/change-feed.ts';
import { intentRefusalOf, lossesText } from '../../../lib/loss-text.ts';
import { siteLimits, textForHome } from '../limits.ts';
import { applyOrder } from '../log/orders.ts';
import {
  type Directive,
  type Home,
  type Receipt,
  runtimeKind,
  type SiteAgent,
  type SiteCall,
  type SiteLoad,
  type SiteStatus,
} from '../model.ts';
import { checkOrder } from '../schemas.ts';
import { homeOf } from '../state.ts';
import { answerCall } from './call-handlers.ts';
import type { Ask, Preview } from './call-scope.ts';
import {
  type CallOutcome,
  decodeFrame,
  encodeFrame,
  type HomeFrame,
  homeFrames,
  LinkEnd,
  RateLimiter,
  type SiteFrame,
  wallMsAt,
} from './frames.ts';
import { AnswerWindow } from './windows.ts';

/** What a site tells its home of its nodes, and of home's agents. */
function statusOfSite(
  state: ClusterState,
  { allow }: Home,
  viewOf: (agent: string) => AgentView | undefined,
): SiteStatus {
  const members = state.members.values().filter(({ membership }) => membership !== 'left');
  const nodes = members.map(({ node, profile, membership, drain }) => {
    const free = drain === undefined ? profile.agentsMax - (state.agents.countsByHost.get(node) ?? 0) : 0;
    const room = Math.max(0, Math.min(free, allow.agentsMax));
    return { name: profile.name, isAlive: membership === 'alive', capabilities: listed(profile.capabilities), room };
  });
  const views = [...homeOf(state).agents].flatMap((agent) => viewOf(agent) ?? []);
  const groups = [...homeOf(state).groups].flatMap((group) => state.groups.get(group) ?? []);
  return {
    nodes: nodes.take(siteLimits.nodesMax).toArray(),
    agents: views.slice(0, siteLimits.agentsMax).map((view) => siteAgent(state, view)),
    groups: groups.map(({ group, agentType, replicas }) => ({ group, type: agentType, replicas })),
    allow,
  };
}

function siteAgent(state: ClusterState, view: AgentView): SiteAgent {
  const { id, type, status, hostName: node, epoch, version = 1 } = view;
  const { group } = state.agents.get(id) ?? {};
  const reason = status === 'active' ? undefined : textForHome(view.crashLoop?.reason ?? view.reason);
  return { id, type, status, node, epoch, version, group: group?.name, needs: needsOf(state, id), reason };
}

function needsOf({ agents, types }: ClusterState, id: string): SiteAgent['needs'] {
  const { type = '', capabilities = [], constraints } = agents.get(id) ?? {};
  const runtime = runtimeKind(types.get(type) ?? {});
  const resources = constraints?.resources ?? {};
  const isPlain = runtime === 'worker' && capabilities.length + Object.keys(resources).length === 0;
  return isPlain ? undefined : { runtime, capabilities: listed(capabilities), resources };
}

/** Home refuses a status report with more, or longer ones. */
const listed = (capabilities: readonly string[]): string[] =>
  capabilities.filter(({ length }) => length <= 128).slice(0, siteLimits.capabilitiesMax);

/** Fractions are added up as whole millionths, so that taking a report out again leaves no rounding error. */
const million = 1_000_000;

/** The sum of the loads of a site's living members. It reads only the members and reports that have changed. */
export class SiteLoadSum {
  readonly #members: MemberTable;
  readonly #loads: LoadBoard;
  readonly #changes: readonly Changes[];
  readonly #counted = new Map<NodeId, SiteLoad>();
  readonly #sum: SiteLoad = { cpu: 0, memoryBytes: 0, tasksPerS: 0, queueDepth: 0 };

  constructor(members: MemberTable, loads: LoadBoard) {
    this.#members = members;
    this.#loads = loads;
    this.#changes = [members.watch(), loads.watch()];
  }

  read(): SiteLoad {
    for (const changes of this.#changes) for (const node of changes.take(this.#counted)) this.#count(node);
    return { ...this.#sum, cpu: this.#sum.cpu / million, tasksPerS: this.#sum.tasksPerS / million };
  }

  #count(node: NodeId): void {
    const before = this.#counted.get(node);
    if (before !== undefined) this.#add(before, -1);
    this.#counted.delete(node);
    const load = this.#members.get(node)?.membership === 'alive' ? this.#loads.of(node) : undefined;
    if (load === undefined) return;
    this.#add(load, 1);
    this.#counted.set(node, load);
  }

  #add({ cpu, memoryBytes, tasksPerS, queueDepth }: SiteLoad, sign: 1 | -1): void {
    this.#sum.cpu += sign * Math.round(cpu * million);
    this.#sum.memoryBytes += sign * memoryBytes;
    this.#sum.tasksPerS += sign * Math.round(tasksPerS * million);
    this.#sum.queueDepth += sign * queueDepth;
  }
}

type DirectiveDraft = Extract<Draft, { kind: 'homeIntent' }>;

/**
 * Whether a directive is left for the next receipt. Whether a new type needs capacity, which type may go and whether
 * the order is allowed all depend on the outcomes of the directives before it.
 */
function waitsForEarlierDirectives(log: ReplicatedLog, draft: DirectiveDraft): boolean {
  const type = codeIn(draft)?.type;
  return type !== undefined && log.countProposed('homeIntent') > 0 && mayExceedTypeLimit(log, [type]);
}

/** At the limit of types, a new one of home replaces an unused one of home, and never one of the owner. */
function evictTypesFor(log: ReplicatedLog, draft: DirectiveDraft): void {
  const type = codeIn(draft)?.type;
  if (type === undefined) return;
  const room: TypeDemand = { wanted: [type], isOfHome: true };
  if (!needsTypeEviction(log, room) || !lacksOnlyCapacity(log.state, draft)) return;
  log.propose({ kind: 'typesForget', ...room });
}

/** Whether the order passes all checks of the site, apart from the limit of types. State unchanged. */
function lacksOnlyCapacity(state: ClusterState, { intent: { order }, refusal, builtin }: DirectiveDraft): boolean {
  const home = homeOf(state).record;
  if (home === undefined || refusal !== undefined) return false;
  if (order.kind === 'deploy' && !hasCode(order) && builtin === undefined) return false;
  if (order.kind === 'deploy' && whyNotGroup(state, order) !== undefined) return false;
  // A dry run: an order whose commands are refused changes nothing. The limit is the last check before those commands.
  const atLimit = 'the site has reached its limit of agent types';
  return applyOrder(order, { state, home, builtin, run: () => refuse(atLimit) }) === atLimit;
}

export interface HomeLinkInit {
  context: Context;
  log: ReplicatedLog;
  loads: LoadBoard;
  ask: Ask;
  guard: DeletionGuard;
  preview: Preview;
  views: { agent(id: string): AgentView | undefined };
  /** The code of the types that are built into this program, by name. */
  builtinTypes: ReadonlyMap<string, string> | undefined;
}

/** A link from its dial on. Each link begins knowing nothing of home, which may have been restored meanwhile. */
interface Session {
  link: string;
  siteId: string;
  dialledMs: number;
  /** Undefined until the dial has succeeded, and a majority has confirmed this leader since. */
  line?: LinkEnd<SiteFrame>;
  /** The last status report: its serial number, its time, and what it said. */
  told: { serial: number; atMs: number; cursor: number; index: number; status: string; allow?: Home['allow'] };
  isAnswered: boolean;
  /** When home was last told that the receipt is late, ms. */
  remindedMs?: number;
  isPoked: boolean;
  receipt?: Receipt;
  /** Number of calls that have no answer yet. */
  calls: number;
  answers: AnswerWindow;
}

const dialPauses = { msMin: 200, msMax: 5_000 };

/**
 * HomeLink keeps the link of a site to its home, on the site's leader. It sends one status report at a time, and
 * proposes the directives that come with the receipt. Nothing else at the site waits for it.
 */
export class HomeLink {
  /** Why the last link ended; undefined while there is a link that home has answered. */
  lastError: string | undefined;
  readonly #init: HomeLinkInit;
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #pace: RateLimiter;
  readonly #load: SiteLoadSum;
  #session: Session | undefined;
  #dials = 0;
  /** Dials since home last answered. */
  #failures = 0;
  #dialAtMs = 0;
  /** When home was last heard, or this node began to lead, ms; undefined on other nodes. */
  #heardMs: number | undefined;
  /** `silentMs` of the link on which home was last heard. */
  #silentMs = 0;

  constructor(init: HomeLinkInit) {
    this.#init = init;
    this.#context = init.context;
    this.#log = init.log;
    this.#load = new SiteLoadSum(init.log.state.members, init.loads);
    this.#pace = new RateLimiter(init.context);
  }

  /** Does what follows from the state and the time. Called after every event. */
  reconcile(): void {
    const home = homeOf(this.#log.state).record;
    if (home === undefined && this.#heardMs === undefined) return;
    const { nowMs } = this.#context;
    const session = this.#session;
    const hasLeft = session !== undefined && session.siteId !== home?.siteId;
    if (hasLeft) session.line?.send({ type: 'left' });
    if (home === undefined || hasLeft || !this.#log.mayLead()) return this.#stop();
    this.#heardMs ??= nowMs;
    this.#recordLine(home, this.#heardMs);
    if (session?.line !== undefined) this.#serve(home, session, session.line);
    else if (session === undefined && nowMs >= this.#dialAtMs) this.#dial(home);
    else if (session && nowMs - session.dialledMs >= siteLimits.dialMsMax) this.#close('home did not answer the dial');
  }

  /** When the pause before the next dial ends, ms; infinite without one. */
  get deadlineMs(): number {
    return this.#heardMs === undefined || this.#session !== undefined ? Number.POSITIVE_INFINITY : this.#dialAtMs;
  }

  #stop(): void {
    this.#close(undefined);
    this.#heardMs = undefined;
    this.#failures = 0;
    this.#dialAtMs = 0;
  }

  /** A change of leader on either side takes less than `silentMs`, and so does not count as a cut. */
  #recordLine({ siteId, isConnected }: Home, heardMs: number): void {
    const { nowMs, settings } = this.#context;
    const isSilent = nowMs - heardMs >= Math.max(settings.siteSilentMs, this.#silentMs);
    if (isConnected ? !isSilent : isSilent || this.#session?.receipt === undefined) return;
    const line = { siteId, isConnected: !isConnected, sinceMs: wallMsAt(this.#context, heardMs) };
    this.#log.proposeOnce('home', 'line', { kind: 'homeLine', ...line });
  }

  #dial({ siteId, credentials, addresses }: Home): void {
    const { start, nowMs, out } = this.#context;
    const link = `${start}-home-${this.#dials}`;
    const told = { serial: 0, atMs: Number.NEGATIVE_INFINITY, cursor: 0, index: -1, status: '' };
    const answers = new AnswerWindow(this.#context, (bytes) => this.#session?.line?.sendBytes(bytes));
    this.#session = { link, siteId, dialledMs: nowMs, told, isAnswered: true, isPoked: false, calls: 0, answers };
    out.push({ type: 'dialHome', link, siteId, credentials, addresses, urgent: true });
    this.#dials += 1;
  }

  #close(reason: string | undefined): void {
    const link = this.#session?.link;
    if (link === undefined) return;
    this.#context.out.push({ type: 'closeLink', link, urgent: true });
    this.onClosed(link, reason);
  }

  /** A new link replaces the current one at home, so a deposed leader must not send its stale status on one. */
  onOpened(link: string): void {
    const session = this.#session;
    if (session?.link !== link) return this.#context.out.push({ type: 'closeLink', link, urgent: true });
    this.#log.read((isLeader) => {
      if (isLeader) session.line = new LinkEnd(this.#context, link);
      else if (this.#session === session) this.#close(undefined);
    });
  }

  onClosed(link: string, reason: string | undefined): void {
    if (this.#session?.link !== link) return;
    const { nowMs, random } = this.#context;
    this.#session = undefined;
    this.lastError = reason;
    this.#failures += 1;
    // With jitter, so that the sites of a home that comes back do not all dial at once.
    this.#dialAtMs = nowMs + delayAfter(this.#failures, dialPauses) * (0.5 + random() / 2);
  }

  #serve(home: Home, session: Session, line: LinkEnd<SiteFrame>): void {
    if (line.isSilent) return this.#close(`home was silent for ${line.silentMs / 1_000} s`);
    // A directive on its way to the log would make the cursor in the status report wrong.
    const maySend = session.isAnswered && !this.#pace.isThrottled && this.#log.countProposed('homeIntent') === 0;
    if (maySend && this.#hasNews(home, session, line)) this.#sendReport(home, session, line);
    if (!session.isAnswered) this.#remind(session, line);
    line.pingIfQuiet();
  }

  /** While frames of home arrive, a late receipt is no sign of a cut. Only the site can know that they do. */
  #remind(session: Session, line: LinkEnd<SiteFrame>): void {
    const dueMs = Math.max(session.told.atMs, session.remindedMs ?? Number.NEGATIVE_INFINITY) + line.heartbeatMs;
    if (line.heardMs < dueMs) return;
    session.remindedMs = line.heardMs;
    line.send({ type: 'waiting' });
  }

  #hasNews({ cursor, allow }: Home, { told, isPoked, receipt, answers }: Session, line: LinkEnd<SiteFrame>): boolean {
    if (isPoked || answers.needsReceipt || allow !== told.allow) return true;
    if (cursor !== told.cursor || this.#context.nowMs - told.atMs >= line.heartbeatMs) return true;
    return homeOf(this.#log.state).lastEvent > (receipt?.eventsSettled ?? 0);
  }

  #sendReport(home: Home, session: Session, line: LinkEnd<SiteFrame>): void {
    const { nowMs, out, settings } = this.#context;
    const { state } = this.#log;
    const { told, receipt } = session;
    const { cursor, allow } = home;
    const outcomesFrom = Math.max((receipt?.settled ?? 0) + 1, home.outcomes[0]?.number ?? 1);
    const outcomes = home.outcomes.filter(({ number }) => number >= outcomesFrom);
    const events = homeOf(state).eventsAfter(receipt?.eventsSettled ?? 0);
    const status = this.#changedStatus(home, told);
    Object.assign(told, { serial: told.serial + 1, atMs: nowMs, cursor, allow });
    session.isAnswered = false;
    session.isPoked = false;
    session.answers.onReportSent();
    const load = this.#load.read();
    const { serial } = told;
    line.send({
      type: 'account',
      silentMs: settings.siteSilentMs,
      account: { serial, cluster: out.cluster, cursor, outcomes, outcomesFrom, ...events, status, load },
    });
  }

  #changedStatus(home: Home, told: Session['told']): SiteStatus | undefined {
    const { state, decidedIndex } = this.#log;
    if (told.index === decidedIndex) return undefined;
    const status = statusOfSite(state, home, (agent) => this.#init.views.agent(agent));
    const before = told.status;
    told.index = decidedIndex;
    told.status = JSON.stringify(status);
    return told.status === before ? undefined : status;
  }

  onFrame(link: string, bytes: Uint8Array): void {
    const session = this.#session;
    const home = homeOf(this.#log.state).record;
    if (session?.link !== link || session.line === undefined || home?.siteId !== session.siteId) return;
    const frame = decodeFrame<HomeFrame>(bytes, homeFrames);
    if (typeof frame === 'string') return this.#close(frame);
    if (frame?.type === 'receipt') this.#onReceipt(session, frame.receipt, bytes.byteLength);
    else if (frame?.type === 'poke') session.isPoked = true;
    else if (frame?.type === 'call') this.#onCall(home, session, frame);
    else if (frame?.type === 'removed')
      this.#log.proposeOnce('home', 'removed', { kind: 'homeRemoved', siteId: home.siteId });
    session.line.heardMs = this.#context.nowMs;
    if (frame?.type === 'receipt') session.line.adopt(frame.silentMs);
    if (session.receipt === undefined) return;
    this.#heardMs = this.#context.nowMs;
    this.#silentMs = session.line.silentMs;
  }

  #onReceipt(session: Session, receipt: Receipt, bytes: number): void {
    if (session.isAnswered) return this.#close('home sent a receipt for no account');
    const { siteId } = session;
    const { settled, eventsSettled: through, intents } = receipt;
    this.#pace.charge(intents.length, bytes);
    session.isAnswered = true;
    session.receipt = { ...receipt, intents: [] };
    session.answers.onReceipt();
    this.#failures = 0;
    this.lastError = undefined;
    if (through >= homeOf(this.#log.state).eventsFrom)
      this.#log.proposeOnce('home', 'acknowledged', { kind: 'homeAcknowledged', siteId, through });
    // A directive that the log does not take comes again with the next receipt.
    for (const intent of intents) {
      if (this.#log.isProposed('homeIntent', intent.id)) continue;
      const draft = { kind: 'homeIntent', siteId, settled, ...this.#vet(intent) } as const;
      if (homeOf(this.#log.state).record?.allow.code && waitsForEarlierDirectives(this.#log, draft)) break;
      this.#propose(draft);
      // The log takes directives in their order, so the later ones wait for the end of a review.
      if (this.#init.guard.isReviewing(draft)) break;
    }
  }

  /** Proposes a directive, or its refusal if it would destroy unfinished work. */
  #propose(draft: Extract<Draft, { kind: 'homeIntent' }>): void {
    const { guard } = this.#init;
    const { id, order } = draft.intent;
    const log = this.#log;
    guard.review(draft, { force: 'force' in order && order.force }, () => {}, {
      commit(cleared, done) {
        if (homeOf(log.state).record?.allow.code) evictTypesFor(log, draft);
        log.proposeOnce('homeIntent', id, { ...draft, cleared }, done);
      },
      callOff: (losses, done) =>
        log.proposeOnce('homeIntent', id, { ...draft, refusal: intentRefusalOf(lossesText(losses)) }, done),
    });
  }

  /** Checks what depends on this program. A malformed order stays out of the log; only its refusal goes in. */
  #vet(intent: Directive): { intent: Directive; refusal?: string; builtin?: string | undefined } {
    const { order } = intent;
    const wrong = checkOrder(order);
    if (wrong !== undefined) {
      const refusal = `the site's program cannot read the order: it has a wrong ${wrong}`;
      return { intent: { ...intent, order: { kind: 'delete', name: '' } }, refusal };
    }
    if (order.kind !== 'deploy' && order.kind !== 'moveArrive') return { intent };
    const { strategy, agentType } = order.kind === 'deploy' ? order : { ...order.agent, agentType: order.code.type };
    if (mixOf(strategy, strategies) === undefined) return { intent, refusal: `the site has no strategy ${strategy}` };
    return { intent, builtin: this.#init.builtinTypes?.get(agentType) };
  }

  #onCall(home: Home, session: Session, { id, call }: { id: number; call: SiteCall }): void {
    const { callsMax: max } = siteLimits;
    const deadlineMs = this.#context.nowMs + (typeof call.ttlMs === 'number' ? call.ttlMs : Number.POSITIVE_INFINITY);
    const answer = (outcome: CallOutcome): void => {
      const bytes = encodeFrame({ type: 'answer', id, outcome });
      const { frameBytesMax: bytesMax } = siteLimits;
      if (bytes.byteLength > bytesMax) return answer(refusal(errors.answerTooLarge({ bytesMax })));
      session.calls -= 1;
      if (this.#session === session) session.answers.add({ id, bytes, deadlineMs });
    };
    session.calls += 1;
    if (session.calls > max) return answer(refusal(errors.backlogFull({ what: 'calls of home at the site', max })));
    answerCall(call, { ...this.#init, home }, answer);
  }
}
