import type { AgentStep, MissingAgent } from '../../cut/contents.ts';
import type { Bytes } from './byte-source.ts';
import { type ReadOptions, readBackup } from './reader.ts';
import type { BackupHeader, BackupRecord } from './records.ts';

/** What a verified backup contains. It has no secrets. */
export interface BackupSummary extends BackupHeader {
  isEncrypted: boolean;
  /** Size of the replicated state. */
  clusterBytes: number;
  /** Size of the states and remembered results of all agents. */
  agentBytes: number;
  /** The agents with a checkpoint. */
  agents: AgentStep[];
  /** The agents that a partial backup lacks. */
  missing: MissingAgent[];
}

/** Adds up the records of a backup while they pass. */
export class Summing {
  #header: BackupHeader | undefined;
  #missing: MissingAgent[] | undefined;
  readonly sums = { isEncrypted: false, clusterBytes: 0, agentBytes: 0, agents: [] as AgentStep[] };

  add(record: BackupRecord): void {
    const { sums } = this;
    if (record.kind === 'header') this.#header = record.header;
    if (record.kind === 'cluster') sums.clusterBytes += record.bytes.length;
    if (record.kind === 'agent') sums.agents.push(record.agent);
    if (record.kind === 'agent') sums.agentBytes += record.results.length + record.agent.stateBytes;
    if (record.kind === 'trailer') this.#missing = record.missing;
  }

  /** Throws before the trailer. */
  summary(): BackupSummary {
    if (this.#header === undefined || this.#missing === undefined) throw new Error('a backup without its trailer');
    return { ...this.#header, ...this.sums, missing: this.#missing };
  }
}

/** Reads and verifies a whole file, and says what is in it. Throws `BackupError`. */
export async function summarizeBackup(bytes: Bytes, { passphrase }: ReadOptions = {}): Promise<BackupSummary> {
  const summing = new Summing();
  const onOpened: ReadOptions['onOpened'] = (file) => Object.assign(summing.sums, file);
  for await (const record of readBackup(bytes, { passphrase, onOpened })) summing.add(record);
  return summing.summary();
}
