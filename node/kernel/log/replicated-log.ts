import type { Configuration } from '../../../consensus/configuration.ts';
import { type Entry, entryKinds, type RaftMessage } from '../../../consensus/message.ts';
import { defaultOptions } from '../../../consensus/options.ts';
import { type Persist, type ProposalRefusal, Raft, type Snapshot } from '../../../consensus/raft.ts';
import { noModules } from '../../kernel/registry.ts';
import { fromBytes } from '../../lib/text.ts';
import { applyStored } from '../../migrations/log.ts';
import { migrateSnapshot } from '../../migrations/snapshots.ts';
import type { Context } from '../interface/context.ts';
import type { Report } from '../interface/effect.ts';
import { errorCodeOf, type SpanNumber } from '../interface/span.ts';
import { type ConclaveError, errors, refusal } from '../model/errors.ts';
import type { Change, RequesterLine } from '../model/requester.ts';
import type { Registry } from '../registry.ts';
import type { Applied, Result } from '../state/applied.ts';
import { ClusterState } from '../state/cluster-state.ts';
import { type Command, type Draft, decodeCommand, encodeCommand } from '../state/command.ts';
import { commandsOf } from '../state/member-apply.ts';
import { nameOf } from '../state/members.ts';
import { adoptState, type DecodedState, loadState } from '../state/state-snapshot.ts';
import type { NodeId } from '../wire/message.ts';
import { LogCounter, LogRecords, type StoredLog } from './log-records.ts';
import { Proposals } from './proposals.ts';
import { keys, writeEntry, writeJson } from './records.ts';
import { Compaction, Installation } from './snapshots.ts';
import { LogFreshness, Timeouts } from './timeouts.ts';

export interface LogEvents {
  /** A command was applied; `agents` lists the agents that it changed. */
  applied(applied: Extract<Applied, { ok: true }>): void;
  /** A snapshot replaced the state, so this node skipped the decisions in between. `before`: the agents until then. */
  snapshotInstalled(before: ClusterState['agents']): void;
  /** The leader, its readiness, or the voters changed. */
  leadershipChanged(): void;
  /** A leader's first entry is committed, so it decides from now on. */
  leaderReady(): void;
  /** A site has a new link. That has no event if the link replaces another one. */
  siteLinked(siteId: string): void;
}

type OnResult = (result: Result) => void;
type News = Extract<Applied, { ok: true }>;

/** Events that a host waits for while tasks of the agent wait, too. Followers learn at once that they are committed. */
const awaited: ReadonlySet<string> = new Set(['deletionBegun', 'deletionCalledOff', 'agentPlaced', 'agentActive']);

/** A deployment of this many agents starts processes on many nodes at once. */
const burstAgentsMin = 64;

/** What a command changed at the request of a user; undefined for the decisions that the cluster makes by itself. */
function changeForAudit(modules: Registry, command: Command, news: News | undefined): Change | undefined {
  if (command.kind === 'outcome') return command.audited;
  if (news?.seen !== undefined || modules.isUnaudited(command.kind)) return undefined;
  return command.by !== undefined || command.kind === 'clusterRecovered' ? news : undefined;
}

/** The group that a command declares or scales. At a site, a directive of home may do that. */
function groupChangedBy(draft: Draft): string | undefined {
  if (draft.kind === 'groupSet' || draft.kind === 'groupScale') return draft.group;
  const order = draft.kind === 'homeIntent' ? draft.intent.order : undefined;
  return order?.kind === 'deploy' || order?.kind === 'scale' ? order.group : undefined;
}

/** The subject of the commands that apply a plan. No group has this name. */
const planSubject = '~plan';

function subjectOf(draft: Draft): string | undefined {
  const isPlan = draft.kind === 'planApply' || (draft.kind === 'drainBegin' && draft.plan !== undefined);
  return isPlan ? planSubject : groupChangedBy(draft);
}

/** The replicated log of decisions: proposes commands, persists the log, and applies committed entries to the state. */
export class ReplicatedLog {
  readonly state: ClusterState;
  /** Index of the last applied entry on which a decision can depend. */
  decidedIndex = 0;
  raft: Raft;
  readonly freshness: LogFreshness;
  readonly timeouts: Timeouts;
  readonly counter = new LogCounter();
  readonly #context: Context;
  readonly #events: LogEvents;
  readonly #proposals = new Proposals<{ draft: Draft; atMs: number; done: OnResult | undefined }>();
  /** The names that `proposeOnce` has in flight in this term, by topic. */
  #inFlight = { term: 0, topics: new Map<string, Set<string>>() };
  readonly #records: LogRecords;
  /** Callbacks of the pending linearizable reads, by the id of the read. Bounded by Raft. */
  readonly #reads = new Map<number, (isLeader: boolean) => void>();
  readonly #compaction: Compaction;
  readonly #installation: Installation;
  /** The span of the traced operation that is being carried out right now. */
  #operationSpan: SpanNumber | undefined;
  #lastLeadership = { leader: '', ready: false, term: 0 };
  /**
   * Raft's index of the last applied entry or snapshot. Unlike `state.raftIndex` it does not come from the content of a
   * snapshot, so no peer can make the assertion in `#apply` fail.
   */
  #appliedIndex = 0;
  /** Index of the last entry on disk when this node started, and the wall clock at that time, ms. */
  readonly #startIndex: number;
  readonly #startedMs: number;

  constructor(context: Context, stored: StoredLog, events: LogEvents, modules = noModules) {
    this.#context = context;
    this.#events = events;
    this.state = new ClusterState(modules, context.settings.quotas);
    this.freshness = new LogFreshness(context);
    this.timeouts = new Timeouts(context);
    this.#records = new LogRecords(stored);
    this.#compaction = new Compaction(context, this.state, this.#records);
    this.#installation = new Installation(context, this.state, this.#records);
    this.#startIndex = stored.entries.at(-1)?.index ?? stored.snapshot?.index ?? 0;
    this.#startedMs = context.wallMs;
    if (stored.snapshot !== undefined) {
      loadState(this.state, migrateSnapshot(stored.snapshot.data));
      this.#reportHistory(0);
    }
    this.raft = this.#createRaft(stored);
    // The entries that the snapshot covers are not applied again, so any of them may have erased a value.
    this.#compaction.onErased(this.raft, this.raft.snapshotIndex);
  }

  #createRaft({ hardState, entries, base, snapshot, committed }: Omit<StoredLog, 'snapshotKeys'>): Raft {
    const { self, random, nowMs, settings } = this.#context;
    const options = { ...settings.consensusLimits, leaseReads: settings.leaseReads, holdSnapshots: true };
    const wallMs = (): number => this.#wallMs;
    const raft = new Raft({ id: self, hardState, entries, base, snapshot, committed, options, random, wallMs, nowMs });
    this.timeouts.adopt(this.state.timeouts, raft);
    this.#appliedIndex = raft.snapshotIndex;
    return raft;
  }

  /** Timestamp for new entries, ms: a whole number and never below 0, whatever the machine's clock says. */
  get #wallMs(): number {
    return Math.max(0, Math.floor(this.#context.wallMs));
  }

  /**
   * Writes the first configuration of a new cluster and starts Raft when it is on disk. Only the founder calls this,
   * once.
   */
  foundCluster(cluster: string, voters: NodeId[], begun: () => void): void {
    const entries = Raft.bootstrapEntries({ voters, learners: [] }, this.#wallMs);
    const hardState = { term: 1, vote: '' };
    const writes = [writeJson(keys.cluster, cluster), writeJson(keys.hardState, hardState), ...entries.map(writeEntry)];
    // The cluster is announced only after the write: a failed write would undo it.
    this.#context.out.persist(writes, () => {
      this.raft = this.#createRaft({ hardState, entries, base: undefined, snapshot: undefined, committed: undefined });
      begun();
      this.raft.campaign(this.#context.nowMs);
    });
  }

  /** Whether this node leads and has applied every decision that was committed before. */
  isReady(): boolean {
    return this.raft.readyToLead() && this.state.raftIndex >= this.raft.commitIndex;
  }

  /**
   * Like `isReady`, but stays true within a batch of events while an entry that an earlier event committed is not
   * applied yet. Handlers of messages ask this: a message that they drop is repeated only much later.
   */
  mayLead(): boolean {
    return (
      this.isReady() ||
      (this.raft.readyToLead() && this.#lastLeadership.ready && this.#lastLeadership.term === this.raft.term)
    );
  }

  get leader(): NodeId {
    return this.raft.leader;
  }

  hearsQuorum(): boolean {
    return this.raft.hearsQuorum(this.#context.nowMs);
  }

  /** Calls `carryOut`. The commands that it proposes before it returns get spans below `span`, if there is one. */
  within(span: SpanNumber | undefined, carryOut: () => void): void {
    const outer = this.#operationSpan;
    this.#operationSpan = span;
    carryOut();
    this.#operationSpan = outer;
  }

  /** Proposes a command. `done` is called when it is applied or refused, or when its outcome can no longer be known. */
  propose(draft: Draft, done?: OnResult): void {
    if (this.#operationSpan === undefined) return this.#propose(draft, done);
    const { out } = this.#context;
    const span = out.startSpan(this.#operationSpan, { kind: 'commit', command: draft.kind });
    this.#propose(draft, (result) => {
      out.endSpan(span, errorCodeOf(result));
      done?.(result);
    });
  }

  /** Writes a change that is no command of the log into the audit trail. */
  audit(change: Change, requester: RequesterLine): void {
    this.#propose({ kind: 'outcome', error: undefined, audited: change }, undefined, requester);
  }

  #propose(draft: Draft, done: OnResult | undefined, requester = draft.by?.requester): void {
    const waiter = { draft, atMs: this.#context.nowMs, done };
    if (draft.by !== undefined && this.#proposals.join(this.raft.term, waiter, draft.by)) return;
    const command = { ...draft, atMs: this.#context.wallMs };
    // The requester is stored beside the command, in the entry's `reason`: binary commands have no field for it.
    if (command.by?.requester !== undefined) command.by = { ...command.by, requester: undefined };
    if (draft.kind === 'agentsCreate' && draft.count >= burstAgentsMin) this.raft.expectLoad(this.#context.nowMs);
    const outcome = this.raft.propose(encodeCommand(command, this.state.modules), this.#context.nowMs, requester);
    if (outcome.ok) this.#proposals.add(outcome, waiter, draft.by, subjectOf(draft));
    else done?.(refusal(this.#whyRefused(outcome.reason)));
  }

  /**
   * Proposes a command, unless this leadership has proposed one with the same topic and name that is not applied yet. So
   * a control loop can propose in each of its passes whatever is still missing.
   */
  proposeOnce(topic: string, name: string, draft: Draft, done?: OnResult): void {
    const names = this.#namesOf(topic);
    if (names.has(name)) return;
    names.add(name);
    this.propose(draft, (result) => {
      names.delete(name);
      done?.(result);
    });
  }

  /** Proposes one command for several names, each of which then counts as proposed. */
  proposeForAll(topic: string, all: readonly string[], draft: Draft, done?: OnResult): void {
    const names = this.#namesOf(topic);
    for (const name of all) names.add(name);
    this.propose(draft, (result) => {
      for (const name of all) names.delete(name);
      done?.(result);
    });
  }

  isProposed(topic: string, name: string): boolean {
    return this.#namesOf(topic).has(name);
  }

  /**
   * Whether a change of the group is proposed and not applied yet. A command that is proposed now would follow it in
   * the log, but be based on the group as it was.
   */
  isGroupChanging(group: string): boolean {
    return this.#proposals.areAbout(group);
  }

  /** Whether a plan is proposed and not applied yet. A move that begins now would replace the planned one. */
  isPlanProposed(): boolean {
    return this.#proposals.areAbout(planSubject);
  }

  /** The commands that this node has proposed and not applied yet, in their order. */
  proposedDrafts(): IteratorObject<Draft> {
    return this.#proposals.proposers().map(({ draft }) => draft);
  }

  /** The names of the commands about a topic that are proposed and not applied yet. */
  proposed(topic: string): ReadonlySet<string> {
    return this.#namesOf(topic);
  }

  /** Number of commands about a topic that are proposed and not applied yet. */
  countProposed(topic: string): number {
    return this.#namesOf(topic).size;
  }

  /**
   * A new term starts with empty sets: an earlier proposal may never commit, and a different one may be needed by now.
   */
  #namesOf(topic: string): Set<string> {
    const { term } = this.raft;
    if (this.#inFlight.term !== term) this.#inFlight = { term, topics: new Map() };
    const { topics } = this.#inFlight;
    let names = topics.get(topic);
    if (names === undefined) topics.set(topic, (names = new Set()));
    return names;
  }

  /**
   * Starts a linearizable read. `done` is called with true when everything that was committed before is applied here
   * and a majority has confirmed since then that this node leads, or with false when it does not lead.
   */
  read(done: (isLeader: boolean) => void): void {
    const read = this.raft.read(this.#context.nowMs);
    if (read.ok) this.#reads.set(read.id, done);
    else done(false);
  }

  #whyRefused(reason: ProposalRefusal): ConclaveError {
    if (reason === 'tooLarge') return errors.commandInvalid({ reason: 'it is too large for the log' });
    if (reason === 'backlogFull')
      return errors.backlogFull({ what: 'decisions', max: defaultOptions.backlogEntriesMax });
    return errors.notLeader({ leader: this.leader });
  }

  changeConfiguration(next: Configuration): boolean {
    return this.raft.changeConfiguration(next, this.#context.nowMs).ok;
  }

  /** The earliest time at which `tick` has work to do, ms. */
  deadlineMs(): number {
    return Math.min(this.raft.deadlineMs(), this.#compaction.deadlineMs, this.#installation.deadlineMs);
  }

  /** Does the work that is due. `flush` has to follow. */
  tick(): void {
    const { nowMs } = this.#context;
    if (this.raft.deadlineMs() <= nowMs) this.raft.tick(nowMs);
    this.#compaction.step(this.raft);
  }

  /** Processes Raft's output, and advances the installation of a snapshot from the leader. */
  flush(): void {
    this.#takeOutput();
    if (this.raft.pendingSnapshot !== undefined) this.#compaction.giveUp();
    const decoded = this.#installation.advance(this.raft);
    if (decoded !== undefined) this.#takeOutput(decoded);
    if (this.state.raftIndex >= this.raft.commitIndex) this.freshness.applied(this.raft.ageMs(this.#context.nowMs));
    this.#noticeLeadership();
  }

  /** Processes Raft's output in order until there is none left. `decoded`: a snapshot that was just installed. */
  #takeOutput(decoded?: DecodedState): void {
    for (let rounds = 0; rounds < 10_000; rounds++) {
      const { early, persist, late, installed, committed, reads, readsLost, more } = this.raft.takeOutput();
      const count = early.length + late.length + committed.length + reads.length + readsLost.length;
      if (count === 0 && persist === undefined && installed === undefined && !more) break;
      if (persist !== undefined) this.#persist(persist);
      for (const { to, message } of late) this.#context.out.send(to, message);
      if (installed !== undefined) this.#installSnapshot(installed, decoded as DecodedState);
      for (const entry of committed) this.#apply(entry);
      for (const { id } of reads) this.#endRead(id, true);
      for (const id of readsLost) this.#endRead(id, false);
      // Clients that wait for an answer come first, then the followers that learn of further committed entries.
      for (const { to, message } of early) this.#context.out.sendUrgent(to, message);
      // Messages and writes change nothing in Raft, so no output follows from them.
      if (committed.length + reads.length + readsLost.length === 0 && installed === undefined && !more) break;
      if (!more) this.#compaction.beginIfLong(this.raft);
    }
  }

  #persist(persist: Persist): void {
    const raft = this.raft;
    this.#context.out.persist(this.#records.writes(persist), () => raft.durable(persist, this.#context.nowMs));
  }

  #endRead(id: number, isLeader: boolean): void {
    const done = this.#reads.get(id);
    this.#reads.delete(id);
    done?.(isLeader);
  }

  /**
   * Replaces the state with a snapshot. Earlier proposals of this node may or may not be among the skipped entries, so
   * their outcome is reported as unknown.
   */
  #installSnapshot({ index }: Snapshot, decoded: DecodedState): void {
    const { index: before, agents } = this.state;
    adoptState(this.state, decoded);
    this.#appliedIndex = index;
    this.timeouts.adopt(this.state.timeouts, this.raft);
    this.#reportHistory(before);
    this.decidedIndex = index;
    this.#compaction.onInstalled();
    this.#loseProposals(index);
    this.#events.snapshotInstalled(agents);
  }

  #apply(entry: Entry): void {
    if (entry.index !== this.#appliedIndex + 1)
      throw new Error(`entry ${entry.index} is applied after ${this.#appliedIndex}`);
    this.#appliedIndex = entry.index;
    this.state.raftIndex = entry.index;
    const { index } = this.state;
    this.#compaction.onApplied(entry.data.byteLength);
    let result: Result | undefined;
    if (entry.kind === entryKinds.command) result = this.#applyEntry(entry);
    else this.decidedIndex = entry.index;
    if (entry.kind === entryKinds.noop) {
      const leader = fromBytes(entry.data);
      const name = nameOf(this.state, leader);
      const { term, reason = '' } = entry;
      const text = `${name} leads in term ${term}${reason === '' ? '' : ` (${reason})`}`;
      this.#report(index, entry.atMs, 'leaderElected', text, { leader, term, name, ...(reason !== '' && { reason }) });
      this.raft.hurryCommitIndex();
      this.#events.leaderReady();
    }
    if (entry.kind === entryKinds.configuration) {
      const { voters, learners } = JSON.parse(fromBytes(entry.data)) as Configuration;
      const reason = this.state.configure(voters, index);
      const names = voters.map((voter) => nameOf(this.state, voter));
      const text = `voters: ${names.join(', ')}${reason === undefined ? '' : ` (${reason})`}`;
      this.#report(index, entry.atMs, 'votersChanged', text, { voters, learners });
      this.#events.leadershipChanged();
    }
    this.#answerProposal(entry, result);
  }

  #answerProposal({ index, term }: Entry, result: Result | undefined): void {
    const proposal = this.#proposals.take(index);
    if (proposal === undefined) return;
    // If an entry of another leader has this index, the proposal that was made here was never committed at it.
    const own = proposal.term === term ? result : undefined;
    if (own !== undefined) this.counter.onCommitted(this.#context.nowMs - proposal.waiters[0].atMs);
    for (const { done } of proposal.waiters) done?.(own ?? refusal(errors.leaderUnknown({})));
  }

  #applyEntry(entry: Entry): Result {
    let result: Result | undefined;
    for (const command of commandsOf(this.state, decodeCommand(entry.data, this.state.modules)))
      result = this.#applyCommand(entry, command);
    return result ?? refusal(errors.commandInvalid({ reason: 'no node of the batch is admitted' }));
  }

  #applyCommand(entry: Entry, command: Command): Result {
    const { index } = this.state;
    const { modules } = this.state;
    if (!modules.isBookkeeping(command.kind)) this.decidedIndex = entry.index;
    const from = command.kind === 'agentPlace' ? this.state.agents.get(command.agent)?.placement?.host : undefined;
    const { timeouts } = this.state;
    const { result, news } = applyStored(this.state, command, index, entry.reason);
    if (this.state.timeouts !== timeouts) this.timeouts.adopt(this.state.timeouts, this.raft);
    this.#passToAudit(index, entry.reason, command.atMs, changeForAudit(this.state.modules, command, news));
    if (command.kind === 'siteLink' && result.ok) {
      this.raft.hurryCommitIndex();
      this.#events.siteLinked(command.siteId);
    }
    if (news !== undefined) {
      if (news.seen !== undefined) this.#reportSeen(index, news.seen, news);
      else this.#report(index, command.atMs, news.kind, news.text, news.details);
      if (command.kind === 'agentPlace' && !this.#isHistory({ index, atMs: command.atMs }))
        this.counter.onPlaced(command, from);
      if (news.erases) this.#compaction.onErased(this.raft, entry.index);
      this.#events.applied(news);
      const traits = modules.events.get(news.kind);
      if (awaited.has(news.kind) || traits?.isAwaited) this.raft.hurryCommitIndex();
      if (traits?.survivesRestart) this.raft.persistCommitIndex();
    }
    return result;
  }

  #passToAudit(index: number, requester: RequesterLine | undefined, atMs: number, change: Change | undefined): void {
    if (change === undefined) return;
    const { kind, text, key } = change;
    const audited = { index, atMs, kind, text, key, requester };
    const { modules, slices } = this.state;
    for (const module of modules.list)
      module.onAudited?.((slices[module.name] ?? this.state) as never, audited, this.state as never);
  }

  #report(index: number, atMs: number | undefined, kind: string, text: string, details: Report['details']): void {
    const report = { index, atMs: atMs ?? 0, kind, text, details };
    this.state.history.add(report);
    this.#passToModules(report);
    this.#emit(report);
  }

  /**
   * Emits an event that a single node saw, with the time at which it saw it. That node has reported it already: there
   * the event from the log replaces the local one.
   */
  #reportSeen(index: number, { atMs, start, numbers }: NonNullable<News['seen']>, { kind, text, details }: News): void {
    const isOwn = start === this.#context.start;
    const report = { index, atMs, kind, text, details };
    this.#passToModules(report);
    this.#emit({ ...report, ...(isOwn && { replaces: numbers }) });
  }

  /**
   * Emits the reports after a log index whose entries this node does not read any more, as far as `history` keeps them.
   */
  #reportHistory(index: number): void {
    for (const report of this.state.history.reports) if (report.index > index) this.#emit(report);
  }

  #passToModules(report: Report): void {
    const { modules, slices } = this.state;
    if (modules.isFrequentEvent(report.kind)) return;
    const level = modules.levelOf(report.kind);
    for (const module of modules.list)
      module.onLogEvent?.((slices[module.name] ?? this.state) as never, report as never, level);
  }

  #emit(report: Report): void {
    this.#context.out.report(this.#isHistory(report) ? { ...report, isHistory: true } : report);
  }

  /**
   * Whether a report is from before this start of the node. Reports since the entry that admitted this start are not.
   * Of the others, those whose entries were on disk at the start are older, and so are those that the leader's clock
   * dates before the start. That clock may be wrong, so it is checked last.
   */
  #isHistory({ index, atMs }: Pick<Report, 'index' | 'atMs'>): boolean {
    const { self, start } = this.#context;
    const session = this.state.sessionOf(self, start);
    if (session !== undefined && index >= Number(session)) return false;
    return index - this.state.skipped <= this.#startIndex || atMs < this.#startedMs;
  }

  #noticeLeadership(): void {
    const now = { leader: this.raft.leader, ready: this.isReady(), term: this.raft.term };
    const before = this.#lastLeadership;
    if (now.leader === before.leader && now.ready === before.ready && now.term === before.term) return;
    this.#lastLeadership = now;
    if (before.term > 0 && now.term !== before.term) this.counter.onTermChanged();
    if (before.leader === this.#context.self && now.leader !== this.#context.self) this.#loseProposals();
    this.#events.leadershipChanged();
  }

  /**
   * Ends all pending proposals, or those up to an index, with an unknown outcome: only the next leader's log will show
   * whether they take effect.
   */
  #loseProposals(through?: number): void {
    for (const { done } of this.#proposals.abandon(through)) done?.(refusal(errors.leaderUnknown({})));
  }
}

export type { RaftMessage };
