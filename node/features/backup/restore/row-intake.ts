import { writeVersion } from '../../../agents/hosting/agent-state.ts';
import { originOf } from '../../../agents/model/federation.ts';
import { foreignVersion } from '../../../agents/model/rollout.ts';
import { versionOf } from '../../../agents/registry/type-version.ts';
import { chunksPerMessage, type Replica, type RowImport } from '../../../agents/replication/replica.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { AgentRecord } from '../../../kernel/state/cluster-state.ts';
import { BatchWriter } from '../../../lib/rows/batch.ts';
import type { RowKey } from '../../../lib/rows/rows.ts';
import { ArrivingRows } from './arriving-rows.ts';

type Arriving = Pick<AgentRecord, 'arrival' | 'version' | 'origin' | 'sealedFor' | 'created'>;

/** The next piece travels while one is written. */
const writesMax = 2;

/**
 * Translates the version that wrote an arriving state, which is a number of the other cluster: into this cluster's number
 * for the same code, if that code came with the agent. Undefined if the agent must not arrive with such a state.
 */
export function restoredVersion(written: number, agent: Omit<Arriving, 'created'>): number | undefined {
  if (written === (agent.arrival?.renumbered?.from ?? versionOf(agent))) return versionOf(agent);
  // A moving agent stays where the writer of its state is known. A backup has no such alternative.
  const isMove = agent.sealedFor !== undefined && agent.origin?.id === originOf(agent.sealedFor);
  return isMove ? undefined : foreignVersion(written);
}

/** Writes the pieces of an arriving agent into this node's replica, as a step of the epoch of the agent's creation. */
export class RowIntake {
  readonly #context: Context;
  readonly #replica: Replica;
  readonly #onWritten: () => void;
  readonly #rows = new ArrivingRows();
  #import: RowImport | undefined;
  #writes = 0;

  constructor(context: Context, replica: Replica, onWritten: () => void) {
    this.#context = context;
    this.#replica = replica;
    this.#onWritten = onWritten;
  }

  /** The key at which the next piece begins. */
  get next(): RowKey {
    return this.#rows.next;
  }

  get isBusy(): boolean {
    return this.#writes >= writesMax;
  }

  /** Whether the replica has lost the pieces so far, or has them all. */
  get isOver(): boolean {
    return this.#import?.isVoid() ?? this.#rows.isComplete;
  }

  /** Takes the next piece. A string says what is wrong with the rows, and ends the intake. */
  take(piece: Uint8Array, agent: Arriving): string | undefined {
    const rows = this.#rows;
    try {
      rows.add(piece);
    } catch (error) {
      return `cannot be read: ${(error as Error).message}`;
    }
    if (!rows.isComplete) return void this.#begun(agent).write(piece, this.#counted());
    const version = restoredVersion(rows.version, agent);
    if (version === undefined) return 'is not converted to its code yet; move the agent once it answers again';
    const last = new BatchWriter(piece.length + 64);
    last.append(piece);
    if (version !== rows.version) writeVersion(last, version);
    this.#finish(last.take(), agent);
    return undefined;
  }

  /** Rows that fit into one message become an entry of the log, whose write they share with those of other agents. */
  #finish(writes: Uint8Array, agent: Arriving): void {
    const { created, arrival } = agent;
    const replica = this.#replica;
    const position = { epoch: created, sequence: arrival?.step?.sequence ?? 0, checksum: this.#rows.checksum };
    const isLarge = writes.length > chunksPerMessage * this.#context.settings.stateChunkBytes;
    if (this.#import !== undefined || isLarge) return this.#begun(agent).finish(writes, position, this.#counted());
    replica.created = created;
    this.#context.out.persist(replica.append([{ ...position, writes }]));
  }

  #begun({ created }: Arriving): RowImport {
    if (this.#import !== undefined) return this.#import;
    this.#replica.created = created;
    this.#context.out.persist([this.#replica.seal(created)]);
    return (this.#import = this.#replica.beginImport(() => {}));
  }

  #counted(): () => void {
    this.#writes += 1;
    return () => {
      this.#writes -= 1;
      this.#onWritten();
    };
  }

  /** Deletes the rows of an unfinished intake. */
  end(): void {
    if (this.#import?.isVoid() === false) this.#replica.discard();
  }
}
