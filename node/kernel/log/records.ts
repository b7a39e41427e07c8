import type { Entry } from '../../../consensus/raft.ts';
import { toJson } from '../../lib/text.ts';
import type { Write } from '../interface/effect.ts';
import { type KnownDisk as DiskOfStart, Entry as EntryCodec } from '../wire/messages.ts';
import { briefText } from '../wire/pools.ts';

/** Pads a number with zeros, so that keys sort in numeric order. */
const pad = (n: number): string => String(n).padStart(16, '0');

/** The keys under which a node stores its data. */
export const keys = {
  boot: 'meta/boot',
  cluster: 'meta/cluster',
  pledge: 'meta/pledge',
  /** What this node knows of another node's disk. */
  disk: (node: string) => `meta/disk/${node}`,
  /** Present from a start until enough voters have compared the disk with what they know of it. */
  unconfirmed: 'meta/unconfirmed',
  /** Written after each stall or suspension of the process. */
  woke: 'meta/woke',
  /** Written by disaster recovery: the cluster that this one was recovered from. */
  recovered: 'meta/recovered',
  /** Common prefix of all records of the Raft log. */
  raftPrefix: 'raft/',
  hardState: 'raft/hard',
  committed: 'raft/committed',
  entries: 'raft/entry/',
  entry: (index: number) => `raft/entry/${pad(index)}`,
  snapshot: 'raft/snapshot',
  snapshotPart: (part: number) => `raft/snapshot/${pad(part)}`,
  /** A part of a large snapshot, which is written beside the previous one. */
  snapshotPartAhead: (index: number, part: number) => `raft/snapshot/${pad(index)}/${pad(part)}`,
  snapshotParts: 'raft/snapshot/',
  replica: (agent: string) => `replica/${agent}`,
  /** An entry of a replica's log. */
  step: (agent: string, number: number) => `step/${agent}/${pad(number)}`,
  /** What a keeper stores of a branch. */
  branch: (key: string) => `branch/${key}`,
};

/** Progress that a node reported of its own disk. */
export interface KnownDisk extends DiskOfStart {
  /** Cluster that the node belonged to at that time: a disaster recovery makes a new cluster, also from older disks. */
  cluster: string;
}

/** The latest starts on a disk, if none of them was confirmed. */
export interface UnconfirmedStarts {
  /** Number of the last of them. */
  boot: number;
  /** Last batch that the first of them found. */
  found: number;
}

export const writeJson = (key: string, value: unknown): Write => ({ key, value: briefText(toJson(value)) });
export const writeEntry = (entry: Entry): Write => ({ key: keys.entry(entry.index), value: EntryCodec.encode(entry) });
