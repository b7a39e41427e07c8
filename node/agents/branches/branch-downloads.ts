import type { Peers } from '../../kernel/membership/peers.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { delayAfter } from '../../lib/backoff.ts';
import { type BranchEntry, closedNumber, instanceName } from '../model/branch.ts';
import type { Replica } from '../replication/replica.ts';
import type { RowCopy } from '../replication/row-copy.ts';
import { agingResults } from '../tasks/result-table.ts';
import type { BranchParts } from './branch-runs.ts';

/** A part of a branch of an agent, as the log lists it. */
export interface OpenPart {
  agent: string;
  entry: Pick<BranchEntry, 'id' | 'number' | 'keepers'>;
}

interface Download extends OpenPart {
  copy: RowCopy | undefined;
  /** The attempts that have failed so far. */
  failures: number;
  /** Selects the next keeper. It starts at random, since the first one may have lost its copy. */
  turn: number;
  dueMs: number;
  /** The most that any attempt has copied, and when that last grew; undefined before the first attempt. */
  progress: { bytes: number; atMs: number } | undefined;
}

/** A copy whose keeper has been silent for this many retry intervals leaves its place to another. */
const lateRetries = 3;
/** A part of which nothing has arrived for this long no longer holds up the other parts of its branch, ms. */
const stalledAfterMs = 30_000;
const pauseMsMax = 10_000;

/** The name of the replica that takes a part on the agent's host. The node may keep another part under the branch's. */
const nameOf = ({ agent, entry }: OpenPart): string => instanceName({ agent, branch: `${entry.id}-${entry.number}` });

/** Copies the branches of this node's agents from their keepers, a few at a time, for their reconciliation. */
export class BranchDownloads {
  readonly #parts: Pick<BranchParts, 'context' | 'state' | 'replicaStore'>;
  readonly #peers: Pick<Peers, 'canReach'>;
  /** In the order in which they get their next attempt. */
  readonly #downloads = new Map<string, Download>();

  constructor(parts: Pick<BranchParts, 'context' | 'state' | 'replicaStore'>, peers: Pick<Peers, 'canReach'>) {
    this.#parts = parts;
    this.#peers = peers;
  }

  /** The rows of a part, if they are on this node. Those of a download lack the results from before the branch. */
  rowsOf(part: OpenPart): Replica | undefined {
    const { agent, entry } = part;
    return [instanceName({ agent, branch: entry.id }), nameOf(part)]
      .map((name) => this.#parts.replicaStore.get(name))
      .find((replica) => replica?.isComplete && replica.tip?.epoch === entry.number);
  }

  /** Whether a part is not here, and its keepers have sent nothing for long. */
  isStalled(part: OpenPart): boolean {
    const { nowMs } = this.#parts.context;
    const { progress } = this.#downloads.get(nameOf(part)) ?? {};
    return nowMs - (progress?.atMs ?? nowMs) >= stalledAfterMs && this.rowsOf(part) === undefined;
  }

  /** Goes on with the `wanted` parts, and deletes what has arrived of any that is not `open`. Called at each tick. */
  follow(open: readonly OpenPart[], wanted: readonly OpenPart[]): void {
    const { context, replicaStore } = this.#parts;
    const { nowMs, settings } = context;
    const [openNames, wantedNames] = [new Set(open.map(nameOf)), new Set(wanted.map(nameOf))];
    for (const part of wanted)
      Object.assign(
        this.#downloads.getOrInsertComputed(nameOf(part), () => this.#new(part)),
        part,
      );
    let busy = 0;
    for (const [name, { copy, progress }] of this.#downloads) {
      if (!openNames.has(name)) {
        this.#downloads.delete(name);
        replicaStore.onGone(name, Number.POSITIVE_INFINITY);
      } else if (copy !== undefined && progress !== undefined) {
        if (copy.copiedBytes > progress.bytes) Object.assign(progress, { bytes: copy.copiedBytes, atMs: nowMs });
        if (copy.silentMs < lateRetries * settings.holderRetryMs) busy += 1;
      }
    }
    for (const [name, download] of [...this.#downloads]) {
      const isDue = wantedNames.has(name) && download.copy === undefined && nowMs >= download.dueMs;
      if (isDue && busy < settings.copiesMax && this.rowsOf(download) === undefined && this.#begin(name, download))
        busy += 1;
    }
  }

  #new(part: OpenPart): Download {
    const turn = Math.floor(this.#parts.context.random() * part.entry.keepers.length);
    return { ...part, copy: undefined, failures: 0, turn, dueMs: 0, progress: undefined };
  }

  /** Returns false if no keeper can be asked now. */
  #begin(name: string, download: Download): boolean {
    const { context, replicaStore } = this.#parts;
    const { agent, entry } = download;
    const keepers = this.#keepersToAsk(entry.keepers);
    const source = keepers[download.turn % keepers.length];
    download.progress ??= { bytes: 0, atMs: context.nowMs };
    if (source === undefined) return false;
    download.turn += 1;
    this.#downloads.delete(name);
    this.#downloads.set(name, download);
    download.copy = replicaStore.copy({
      into: replicaStore.open(name),
      source,
      agent: instanceName({ agent, branch: entry.id }),
      epoch: closedNumber,
      upTo: 'tip',
      without: agingResults,
      done: () => {
        download.copy = undefined;
        // A complete copy may be of another part, if the keeper has lost the one that it reported.
        if (this.rowsOf(download) !== undefined) return;
        download.failures += 1;
        download.dueMs =
          context.nowMs + delayAfter(download.failures, { msMin: context.settings.holderRetryMs, msMax: pauseMsMax });
      },
    });
    return true;
  }

  /** A keeper that the leader cannot reach may still answer this node. */
  #keepersToAsk(keepers: readonly NodeId[]): NodeId[] {
    const { context, state } = this.#parts;
    const others = keepers.filter((node) => node !== context.self);
    const reached = others.filter((node) => this.#peers.canReach(node));
    return reached.length > 0 ? reached : others.filter((node) => state.isAlive(node));
  }
}
