import type { Context } from '../../kernel/interface/context.ts';
import type { Outcome, Results } from '../../kernel/interface/operation.ts';
import { refusal } from '../../kernel/model/errors.ts';
import type { Quorum } from '../../kernel/model/quorum.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { joined } from '../../lib/text.ts';
import { agentErrors } from '../model/errors.ts';
import type { ChangingStep, PastState } from '../model/inspection.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import type { AgentState } from './agent-state.ts';

/** An agent's state at the time of a read. */
export interface StateRead {
  epoch: number;
  sequence: number;
  bytes: number;
  /** The state in pieces, made on demand. */
  state: () => Uint8Array[];
}

interface Read {
  round: number;
  answer: StateRead;
  confirmed: Set<NodeId>;
  /** Called without a state when the epoch ends before the read: the client has to ask again. */
  done: (read: StateRead | undefined) => void;
}

/** The agent whose state is read, and how many of its replicas must confirm the epoch. */
interface Readers {
  agent: string;
  epoch: number;
  holders: readonly NodeId[];
  quorum: Quorum;
}

const readsMax = 256;

/**
 * Linearizable reads of an agent's state, similar to Raft's ReadIndex. A read is answered once a majority of the
 * replicas has confirmed after its begin that no higher epoch is sealed, and once the state that it returns is durable.
 */
export class StateReads {
  readonly #context: Context;
  readonly #replicaStore: ReplicaStore;
  readonly #agent: string;
  readonly #epoch: number;
  readonly #holders: readonly NodeId[];
  readonly #quorum: Quorum;
  #reads: Read[] = [];
  #round = 0;

  constructor(context: Context, replicaStore: ReplicaStore, of: Readers) {
    this.#context = context;
    this.#replicaStore = replicaStore;
    this.#agent = of.agent;
    this.#epoch = of.epoch;
    this.#holders = of.holders;
    this.#quorum = of.quorum;
  }

  /** Begins a read of the current state; returns false when too many reads are in progress. */
  begin(sequence: number, state: AgentState, done: Read['done'], onConfirmed: Confirmed): boolean {
    if (this.#reads.length >= readsMax) return false;
    this.#round += 1;
    const answer = { epoch: this.#epoch, sequence, bytes: state.ownLength, state: state.own() };
    const read = { round: this.#round, answer, confirmed: new Set<NodeId>(), done };
    this.#reads.push(read);
    this.#ask(read, onConfirmed);
    return true;
  }

  /** Repeats the requests to the replicas among `nodes` that have not confirmed. */
  retry(onConfirmed: Confirmed, nodes = this.#holders): void {
    for (const read of this.#reads) this.#ask(read, onConfirmed, nodes);
  }

  #ask({ round, confirmed }: Read, onConfirmed: Confirmed, nodes = this.#holders): void {
    for (const node of this.#holders) {
      if (confirmed.has(node) || !nodes.includes(node)) continue;
      const body = { agent: this.#agent, epoch: this.#epoch, round };
      if (node === this.#context.self)
        this.#context.out.complete(() => onConfirmed(node, this.#replicaStore.confirm(body)));
      else this.#context.out.sendUrgent(node, { type: 'confirm', body });
    }
  }

  /**
   * Whether the epoch is still valid at that replica; undefined when the sender has no replica, or when it answers for
   * another epoch.
   */
  onConfirmed(from: NodeId, { epoch, round, standing }: MessageOf<'confirmed'>): boolean | undefined {
    if (epoch !== this.#epoch || !this.#holders.includes(from)) return undefined;
    if (standing) for (const read of this.#reads) if (read.round <= round) read.confirmed.add(from);
    return standing;
  }

  /** Answers the reads that are confirmed and whose state is durable. */
  answer(durableSequence: number): void {
    if (this.#reads.length === 0) return;
    const needed = this.#quorum(this.#holders.length);
    const isReady = ({ answer, confirmed }: Read) => answer.sequence <= durableSequence && confirmed.size >= needed;
    const ready = this.#reads.filter(isReady);
    if (ready.length === 0) return;
    this.#reads = this.#reads.filter((read) => !ready.includes(read));
    for (const { answer, done } of ready) done(answer);
  }

  /** Gives up all reads because the epoch ends. */
  end(): void {
    const reads = this.#reads;
    this.#reads = [];
    for (const { done } of reads) done(undefined);
  }
}

/** The response to a user's read. */
export function stateOutcome(
  agent: string,
  { epoch, sequence, bytes, state }: StateRead,
  provisional?: { provisional: true; branch: string },
): Outcome<'state'> {
  const bytesMax = limits.readStateBytesMax;
  if (bytes > bytesMax) return refusal(agentErrors.stateTooLargeToTell({ agent, bytes, bytesMax }));
  return { ok: true, result: { agent, epoch, sequence, state: joined(state()), ...provisional } };
}

type Confirmed = (from: NodeId, confirmed: MessageOf<'confirmed'>) => void;

type HistoryRead = Pick<Results['history'], 'begins' | 'steps'>;

/**
 * The latest states of one instance, for people. States never change, so keeping one copies nothing. Steps that leave
 * the agent's own state as it is are not kept: they would only displace the others.
 */
export class StateHistory {
  readonly #context: Context;
  readonly #name: string;
  readonly #state: AgentState;
  /** The step that led to the current state. */
  #latest: ChangingStep | undefined;
  #isFromCreation = false;

  constructor(context: Context, name: string, state: AgentState) {
    this.#context = context;
    this.#name = name;
    this.#state = state;
  }

  /** Whether the instance began with the first state of a new agent. */
  get isFromCreation(): boolean {
    return this.#isFromCreation;
  }

  /** Begins anew with the current state. The steps before may not be part of the agent's history any more. */
  begin({ epoch, sequence }: { epoch: number; sequence: number }, isCreation: boolean): void {
    this.end();
    this.#isFromCreation = isCreation;
    this.#latest = { epoch, sequence, task: '', atMs: this.#context.wallMs };
  }

  /** Keeps the current state, which this step is about to change. */
  beforeChange(epoch: number, sequence: number, task: string): void {
    if (this.#latest === undefined) return;
    this.#context.pastStates.add(this.#name, this.#present(this.#latest));
    this.#latest = { epoch, sequence, task, atMs: this.#context.wallMs };
  }

  /** The history as of now, made on demand. It includes steps that are not durable yet, so the caller has to wait. */
  snapshot(): () => HistoryRead {
    const { pastStates } = this.#context;
    const states = this.#latest === undefined ? [] : [...pastStates.of(this.#name), this.#present(this.#latest)];
    const start = this.#isFromCreation ? 'creation' : 'arrival';
    const begins = pastStates.isCut(this.#name) ? 'limit' : start;
    return () => ({
      begins,
      steps: states
        .map(({ step, bytes, state }) => ({ ...step, bytes, ...(state && { state: joined(state()) }) }))
        .reverse(),
    });
  }

  end(): void {
    this.#latest = undefined;
    this.#context.pastStates.delete(this.#name);
  }

  #present(step: ChangingStep): PastState {
    const bytes = this.#state.ownLength;
    if (bytes > limits.historyStateBytesMax) return { step, bytes, state: undefined, heldBytes: 0 };
    return { step, bytes, state: this.#state.own(), heldBytes: bytes };
  }
}
