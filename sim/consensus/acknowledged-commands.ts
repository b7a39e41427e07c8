import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import { readLog } from '../../node/kernel/log/log-records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { hashBehind } from './machine.ts';

/**
 * Compares the answers to clients with the log that the nodes apply. An acknowledged command took effect at the
 * index that the client was told, exactly once, and stays there. A refused attempt is not in the log. A command
 * without an answer took effect at most once, however often it was sent. A read shows all that was acknowledged
 * before it began. A node that starts from a snapshot has the same state as the log up to that index.
 */
export class AcknowledgedCommands implements Checker {
  readonly name = 'anytime-acknowledged-command';
  /**
   * The log as the first node to apply each entry reported it, from index 1 on, with the hash of the log up to
   * there.
   */
  readonly #log = new Map<number, { text: string; hash: number }>();
  #length = 0;
  /** Hashes that snapshots contain for indexes that no node was seen to apply yet. */
  readonly #snapshotHashes = new Map<number, number>();
  /** Index at which each command took effect. */
  readonly #places = new Map<string, number>();
  readonly #attempts = new Set<string>();
  readonly #acknowledgedIndexes = new Map<string, number>();
  readonly #refusedAttempts = new Set<string>();
  readonly #appliedAttempts = new Set<string>();
  /** Last index that each node has applied since its last start. */
  readonly #lastApplied = new Map<NodeId, number>();
  /** The highest index that any client knows. A read that begins now must include it. */
  #knownIndex = 0;

  /** Length of the log, as far as any node has applied it. */
  get length(): number {
    return this.#length;
  }

  get acknowledgedCount(): number {
    return this.#acknowledgedIndexes.size;
  }

  get knownIndex(): number {
    return this.#knownIndex;
  }

  /** The last index that a node has applied since its last start. */
  applied(node: NodeId): number {
    return this.#lastApplied.get(node) ?? 0;
  }

  // ---- entries that nodes apply ----

  started(node: NodeId): void {
    this.#lastApplied.delete(node);
  }

  reported(node: NodeId, { index, kind, text, details }: EffectOf<'report'>['report']): void {
    const before = this.applied(node);
    if (kind === 'restored') return this.#restored(node, Number(details['index']), Number(details['hash']));
    if (index !== before + 1) throw new Violation(this.name, `${node} applied entry ${index} after ${before}`);
    this.#lastApplied.set(node, index);
    const hash = Number(details['hash']);
    const known = this.#log.get(index);
    if (known === undefined) {
      if ((this.#snapshotHashes.get(index) ?? hash) !== hash) throw this.#otherSnapshot(node, index);
      this.#log.set(index, { text, hash });
      this.#length = Math.max(this.#length, index);
      if (details['attempt'] !== undefined) this.#enter(node, kind, text, index, details);
    } else if (known.text !== text || known.hash !== hash) {
      throw new Violation(this.name, `${node} applied "${text}" at ${index}, where others applied "${known.text}"`);
    }
  }

  /** Handles a node that started from a snapshot, or that replaced its log by one. */
  #restored(node: NodeId, index: number, hash: number): void {
    if (index <= this.applied(node)) throw new Violation(this.name, `${node} went back to ${index}`);
    // The node that made the snapshot may have died before it was seen to apply these entries.
    const known = this.#log.get(index)?.hash ?? this.#snapshotHashes.get(index) ?? hash;
    if (known !== hash) throw this.#otherSnapshot(node, index);
    this.#snapshotHashes.set(index, hash);
    this.#length = Math.max(this.#length, index);
    this.#lastApplied.set(node, index);
  }

  #otherSnapshot(node: NodeId, index: number): Violation {
    return new Violation(this.name, `${node} has a snapshot of ${index} that differs from the log at that index`);
  }

  #enter(node: NodeId, kind: string, text: string, index: number, details: Record<string, unknown>): void {
    const attempt = Number(details['attempt']);
    const what = `${node} applied try ${attempt} of "${text}" at ${index}`;
    if (!this.#attempts.has(`${text}#${attempt}`)) throw new Violation(this.name, `${what}, which nobody sent`);
    if (this.#refusedAttempts.has(`${text}#${attempt}`)) throw new Violation(this.name, `${what}, which was refused`);
    this.#appliedAttempts.add(`${text}#${attempt}`);
    if (kind === 'expired') return;
    const place = kind === 'command' ? index : Number(details['place']);
    const other = this.#places.get(text) ?? place;
    if (other !== place || (kind === 'command' && this.#places.has(text))) {
      throw new Violation(this.name, `${what}, and it took effect at ${other} already`);
    }
    this.#places.set(text, place);
  }

  // ---- answers to clients ----

  tried(text: string, attempt: number): void {
    this.#attempts.add(`${text}#${attempt}`);
  }

  /** The client was told the index at which its command took effect. */
  acknowledged(text: string, index: number): void {
    const place = this.#places.get(text);
    if (place !== index) {
      const where = place === undefined ? 'no node has applied it' : `it took effect at ${place}`;
      throw new Violation(this.name, `"${text}" was acknowledged at ${index}, but ${where}`);
    }
    this.#acknowledgedIndexes.set(text, index);
    this.#knownIndex = Math.max(this.#knownIndex, index);
  }

  /** The client was told that an attempt did not get into the log. */
  refused(text: string, attempt: number): void {
    if (this.#appliedAttempts.has(`${text}#${attempt}`)) {
      throw new Violation(this.name, `try ${attempt} of "${text}" was refused, but it stands in the log`);
    }
    this.#refusedAttempts.add(`${text}#${attempt}`);
  }

  /**
   * A read was answered with the log up to `index`. `knownIndex`: the highest index that clients knew when it began.
   */
  read(node: NodeId, knownIndex: number, index: number): void {
    if (index < knownIndex) {
      throw new Violation(
        this.name,
        `${node} answered a read with ${index}, and ${knownIndex} was known before it began`,
      );
    }
    if (index > this.#length) throw new Violation(this.name, `${node} answered a read with ${index}, not yet applied`);
    this.#knownIndex = Math.max(this.#knownIndex, index);
  }

  /**
   * Judges a log on disk that should be complete up to `length`: its snapshot and entries must match what all nodes
   * applied.
   */
  judge(node: NodeId, records: ReadonlyMap<string, Uint8Array>, length: number): void {
    const { entries, snapshot } = readLog(records);
    let index = snapshot?.index ?? 0;
    let hash = snapshot === undefined ? 0 : (JSON.parse(fromBytes(snapshot.data)) as { hash: number }).hash;
    const differs = (at: number): Violation => {
      const text = this.#log.get(at)?.text;
      const fate = text !== undefined && this.#acknowledgedIndexes.has(text) ? 'acknowledged' : 'applied';
      return new Violation(this.name, `the disk of ${node} has something else at ${at}, where "${text}" was ${fate}`);
    };
    if (index > 0 && hash !== this.#hashAt(index)) throw differs(index);
    for (const entry of entries) {
      if (entry.index !== index + 1 || entry.index > this.#length) continue;
      index = entry.index;
      hash = hashBehind(hash, index, entry.data);
      if (hash !== (this.#hashAt(index) ?? hash)) throw differs(index);
    }
    if (index < length) throw differs(index + 1);
  }

  #hashAt(index: number): number | undefined {
    return this.#log.get(index)?.hash ?? this.#snapshotHashes.get(index);
  }
}
