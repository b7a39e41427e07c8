import { blobOfSource } from '../../../agents/model/blob-references.ts';
import { isFork } from '../../../agents/model/branch.ts';
import { firstVersion } from '../../../agents/model/mailbox.ts';
import { isStranded } from '../../../agents/placement/placement.ts';
import { hasRecoveryQuorum, sealingOf } from '../../../agents/registry/recovery.ts';
import { hasDroppedCode } from '../../../agents/registry/type-version.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import { type ErrorBody, toErrorBody } from '../../../kernel/model/errors.ts';
import type { AgentRecord, ClusterState, Member, TypeRecord } from '../../../kernel/state/cluster-state.ts';
import { nameOf } from '../../../kernel/state/members.ts';
import { StateEncoder } from '../../../kernel/state/state-snapshot.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { backupErrors } from '../codes.ts';
import { countOf, firstKindOf } from '../restore/cluster-restore-apply.ts';
import {
  type AgentStep,
  type BackupContents,
  type Cut,
  type CutAnswer,
  type CutStep,
  cutTimes,
  type MissingAgent,
} from './cut.ts';

/** A step, and the node that has pinned it. */
type PinnedStep = AgentStep & { node: NodeId };

/**
 * The step of an agent that no host has read, among those of its replicas. It is what a recovery would find at the
 * replicas that are furthest behind: it includes every acknowledged step, and if all replicas have answered, a majority
 * of them has it.
 */
function stepOfReplicas(agent: AgentRecord, replicas: readonly PinnedStep[]): PinnedStep | undefined {
  const holders = agent.active?.holders ?? [];
  const steps = replicas.toSorted((a, b) => a.epoch - b.epoch || a.sequence - b.sequence);
  const step = steps[sealingOf(agent)(holders.length) - 1];
  // An older step is that of a deleted agent of the same name.
  return step !== undefined && step.epoch >= agent.created ? { ...step, created: agent.created } : undefined;
}

export function contentsOf(state: ClusterState): BackupContents {
  const { agents, types, groups, modules } = state;
  const counts = new Map<string, number>();
  const branched: string[] = [];
  const counted = modules.backedUp.filter(({ backup }) => backup.isInHeader);
  for (const { id, type, branches } of agents.values()) {
    counts.set(type, (counts.get(type) ?? 0) + 1);
    if (branches?.some((branch) => branch.end === undefined || isFork(branch))) branched.push(id);
  }
  return {
    types: [...types].map(([name, { version = firstVersion }]) => ({ name, version, agents: counts.get(name) ?? 0 })),
    agents: agents.size,
    groups: groups.size,
    ...Object.fromEntries(counted.map((module) => [`${firstKindOf(module)}s`, countOf(state, module)])),
    branched,
  } as BackupContents;
}

export interface AttemptInit {
  context: Context;
  state: ClusterState;
  /** Whether the cut keeps the keys of sites' links. */
  hasLinkKeys?: boolean;
  ask(operation: OperationOf<'backupStep'>, done: Done<'backupStep'>): void;
}

/** `isFinal`: the missing agents have lost too many replicas for another attempt to help. */
export type AttemptOutcome = { ok: true; cut: Cut; isFinal: boolean } | { ok: false; error: ErrorBody };

type Answers = ReadonlyMap<NodeId, CutAnswer>;

function whichAreAway(state: ClusterState, { active }: AgentRecord): string {
  const away = (active?.holders ?? []).filter((node) => !state.isAlive(node));
  return `its holders ${away.map((node) => nameOf(state, node)).join(', ')} are away`;
}

const blobsOf = (type: TypeRecord | undefined): string[] =>
  type === undefined ? [] : [type, ...(type.others ?? [])].flatMap(({ source }) => blobOfSource(source) ?? []);

function hasNewBlob(type: TypeRecord, before: TypeRecord | undefined): boolean {
  const known = blobsOf(before);
  return blobsOf(type).some((blob) => !known.includes(blob));
}

/**
 * One attempt at a consistent cut, on the coordinator. Every living member first holds the messages of its agents and
 * their answers back; then the hosts capture their agents; then all release. A message that a captured receiver has run
 * therefore left before the hold, from a step that the sender's checkpoint has. A message that a captured sender has
 * settled was answered before the hold, by a step that the receiver's checkpoint has.
 *
 * An agent without a host, or whose host was declared dead and may still run it, is read from its replicas. That is as
 * good if they did not change during the hold, except that the step may be unacknowledged if a replica is away.
 *
 * The markers of Chandy and Lamport need no pause, but they need ordered channels and agents that stay where they are.
 */
export class CutAttempt {
  readonly id: string;
  readonly #init: AttemptInit;
  readonly #done: (outcome: AttemptOutcome) => void;
  /** The log index, living members, agents, types and times as of the beginning. */
  readonly #index: number;
  readonly #members: ReadonlyMap<NodeId, Member>;
  readonly #agents: ReadonlyMap<string, AgentRecord>;
  readonly #types: ReadonlyMap<string, TypeRecord>;
  readonly #takenMs: number;
  #movesUntilMs: number | undefined;
  readonly #captured = new Map<string, PinnedStep>();
  /** What the next tick does. */
  #next: (() => void) | undefined;
  #isOver = false;

  constructor(id: string, init: AttemptInit, done: (outcome: AttemptOutcome) => void) {
    const { context, state } = init;
    this.id = id;
    this.#init = init;
    this.#done = done;
    this.#index = state.index;
    this.#members = new Map(state.alive().map((member) => [member.node, member]));
    this.#agents = new Map([...state.agents.values()].map((agent) => [agent.id, agent]));
    this.#types = new Map(state.types);
    this.#takenMs = Math.floor(context.wallMs);
  }

  begin(): void {
    this.#askAll('hold', () => this.#capture());
  }

  tick(): void {
    const next = this.#next;
    this.#next = undefined;
    next?.();
  }

  /** Keeps the pins alive. */
  renew(): void {
    for (const node of this.#members.keys()) this.#ask(node, 'renew', [], () => undefined);
  }

  /** Gives the attempt up, or ends its backup: all nodes drop their holds and pins. */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#next = undefined;
    for (const node of this.#members.keys()) this.#ask(node, 'drop', [], () => undefined);
  }

  /** Ends the attempt without a cut. */
  fail(reason: string, error = toErrorBody(backupErrors.backupFailed({ reason }))): void {
    this.end();
    this.#done({ ok: false, error });
  }

  #ask(node: NodeId, step: CutStep, agents: string[], done: Done<'backupStep'>): void {
    const ttlMs = cutTimes(this.#init.context.settings).stepMs;
    this.#init.ask({ type: 'backupStep', node, backup: this.id, step, agents, index: this.#index, ttlMs }, done);
  }

  #askAll(step: CutStep, then: (answers: Answers) => void, agents = new Map<NodeId, string[]>()): void {
    const answers = new Map<NodeId, CutAnswer>();
    for (const [node, { start, profile }] of this.#members) {
      if (this.#isOver) return;
      this.#ask(node, step, agents.get(node) ?? [], (outcome) => {
        if (this.#isOver) return;
        if (!outcome.ok) {
          const isPlain = ['backupFailed', 'backlogFull'].includes(outcome.error.code);
          return this.fail(`${profile.name} does not answer`, isPlain ? outcome.error : undefined);
        }
        if (outcome.result.start !== start) return this.fail(`${profile.name} has restarted`);
        if (answers.set(node, outcome.result).size === this.#members.size) then(answers);
      });
    }
  }

  /** Continues once this node has applied all that any node had applied when it answered. */
  #catchUp(answers: Answers, then: () => void): void {
    const { context, state } = this.#init;
    const index = Math.max(...[...answers.values()].map((answer) => answer.index));
    const untilMs = context.nowMs + cutTimes(context.settings).stepMs;
    const look = (): void => {
      if (state.index >= index) then();
      else if (context.nowMs >= untilMs) this.fail(`the log of ${context.profile.name} is behind`);
      else this.#next = look;
    };
    look();
  }

  /** True if every node that may have run the agent since the beginning takes part in the hold. */
  #isHeld({ id, created }: AgentRecord): boolean {
    const before = this.#agents.get(id);
    return before?.created !== created || before.active === undefined || this.#members.has(before.active.host);
  }

  #stepOfHost(agent: AgentRecord): PinnedStep | undefined {
    const step = this.#captured.get(agent.id);
    return step?.created === agent.created && this.#isHeld(agent) ? step : undefined;
  }

  #capture(): void {
    const { context, state } = this.#init;
    this.#askAll('capture', (answers) => {
      for (const [node, { steps }] of answers) {
        for (const step of steps) {
          if (step.epoch > (this.#captured.get(step.name)?.epoch ?? 0))
            this.#captured.set(step.name, { ...step, node });
        }
      }
      this.#catchUp(answers, () => {
        const agents = [...state.agents.values()];
        this.#movesUntilMs ??= context.nowMs + cutTimes(context.settings).movesMs;
        const left = agents.filter((agent) => agent.active !== undefined && this.#stepOfHost(agent) === undefined);
        if (context.nowMs >= this.#movesUntilMs || !left.some((agent) => this.#isMoving(agent))) this.#release(left);
        else this.#next = () => this.#capture();
      });
    });
  }

  /** Whether a host may capture the agent in a moment. */
  #isMoving(agent: AgentRecord): boolean {
    const { state } = this.#init;
    const { placement, gaveWay } = agent;
    if (placement === undefined || gaveWay !== undefined || placement.lost !== undefined) return false;
    const isHosted = this.#members.get(placement.host)?.boot === placement.boot;
    // While a replica is away, the others may offer a step that the next host drops, so that host is worth the wait.
    const awaitsHost = !isStranded(state, agent) && agent.active?.holders.some((node) => !state.isAlive(node)) === true;
    return (isHosted || awaitsHost) && this.#isHeld(agent) && hasRecoveryQuorum(agent, (node) => state.isAlive(node));
  }

  #release(left: readonly AgentRecord[]): void {
    const asked = new Map<NodeId, string[]>([...this.#members.keys()].map((node) => [node, []]));
    for (const { id, active } of left) for (const holder of active?.holders ?? []) asked.get(holder)?.push(id);
    this.#askAll('release', (answers) => this.#catchUp(answers, () => this.#conclude(answers)), asked);
  }

  #conclude(answers: Answers): void {
    const { context, state } = this.#init;
    // A node that came meanwhile has not held its messages back.
    const changed = [...state.members.values()].find(({ since }) => since > this.#index);
    if (changed !== undefined) return this.fail(`${changed.profile.name} has joined or left meanwhile`);
    // A checkpoint from before a rollback can only be restored with the code that wrote it.
    const pruned = [...state.types.values()].find((type) => hasDroppedCode(type, this.#types.get(type.type)));
    if (pruned !== undefined) return this.fail(`a version of type ${pruned.type} was dropped meanwhile`);
    // The code may have been uploaded after the release, and so after the capture of its shard.
    const grown = [...state.types.values()].find((type) => hasNewBlob(type, this.#types.get(type.type)));
    if (grown !== undefined) return this.fail(`type ${grown.type} got new code meanwhile`);
    const { agents, missing, isFinal } = this.#choose(answers);
    const { index, logVersion } = state;
    const head = { backup: this.id, cluster: context.out.cluster, index, logVersion, takenMs: this.#takenMs };
    const contents = contentsOf(state);
    const encoder = new StateEncoder(state, { hasLinkKeys: this.#init.hasLinkKeys === true });
    const encode = (): void => {
      if (encoder.encodeAgents(context.settings.snapshotStepAgents)) this.#next = encode;
      else this.#done({ ok: true, cut: { ...head, contents, state: encoder.takePieces(), agents, missing }, isFinal });
    };
    encode();
  }

  #choose(released: Answers): { agents: PinnedStep[]; missing: MissingAgent[]; isFinal: boolean } {
    const { state } = this.#init;
    const all = [...released].flatMap(([node, { steps }]) => steps.map((step) => ({ ...step, node })));
    const replicas = Map.groupBy(all, ({ name }) => name);
    const chosen = { agents: [] as PinnedStep[], missing: [] as MissingAgent[], isFinal: true };
    for (const agent of state.agents.values()) {
      const { id: name, active } = agent;
      // In a later epoch other replicas may have taken steps.
      const isSameEpoch = active?.epoch === this.#agents.get(name)?.active?.epoch;
      const step =
        this.#stepOfHost(agent) ?? (isSameEpoch ? stepOfReplicas(agent, replicas.get(name) ?? []) : undefined);
      if (step !== undefined) chosen.agents.push(step);
      // An agent that has never run has no state, unless a restore is about to bring one.
      else if (active !== undefined || agent.arrival?.step !== undefined) {
        const isLost = !hasRecoveryQuorum(agent, (node) => state.isAlive(node));
        chosen.missing.push({ name, reason: isLost ? whichAreAway(state, agent) : 'it is on its way to a host' });
        chosen.isFinal &&= isLost;
      }
    }
    return chosen;
  }
}
