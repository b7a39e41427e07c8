import type { AgentStep, BackupContents, MissingAgent } from '../../cut/contents.ts';

export interface BackupHeader {
  /** Id of the cluster. */
  cluster: string;
  /** Log index of the replicated state. No epoch in the file is higher. */
  index: number;
  /** The log version that a node needs for that state. */
  logVersion: number;
  /** When the backup began, ms since 1970: it has every task that was acknowledged before. */
  takenMs: number;
  /** Version of the program that wrote the file. */
  release: string;
  contents: BackupContents;
}

/** The public keys that verify the cluster's tokens. Files of earlier releases also have a `networkKey`, which nothing reads. */
export interface BackupKeys {
  tokenPublicKeysPem: string;
}

/** The records of a backup in their order. An agent that has never run has no record of its own. */
export type BackupRecord =
  | { kind: 'header'; header: BackupHeader }
  | { kind: 'keys'; keys: BackupKeys }
  /** One or more: together they are the replicated state, as a snapshot of the log encodes it. */
  | { kind: 'cluster'; bytes: Uint8Array }
  /** `results`: the wire's `Checkpoint` without its state, so the remembered results and the dead letters. */
  | { kind: 'agent'; agent: AgentStep; results: Uint8Array }
  /** The next part of the last agent's state; the parts add up to its `stateBytes`. */
  | { kind: 'state'; bytes: Uint8Array }
  /** A backup is partial if agents are missing. */
  | { kind: 'trailer'; missing: MissingAgent[] };

/** The kinds of frames. `aborted` stands in place of the trailer, with the reason as text. */
export const frameKinds = { header: 1, keys: 2, cluster: 3, agent: 4, state: 5, trailer: 6, aborted: 7 } as const;

/** The trailer begins with the SHA-256 of the kinds, lengths and payloads of all frames, its own rest included. */
export const digestBytes = 32;

/** What the digest takes in before a payload. */
export const digestPrefix = (kind: number, length: number): string => `${kind} ${length}\n`;
