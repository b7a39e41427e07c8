import type { RunNote } from '../../core/model/flows/run-note.ts';
import type { NodeId } from '../wire/message.ts';
import type { Consistency } from './consistency.ts';

/** A type whose code is part of the node's program, with its agents from the oldest to the youngest. */
export interface NodeCodeType {
  type: string;
  source: string;
  /**
   * `created`: log index. `host`: undefined unless the agent answers. `firstCreated`: only for an agent that was restored,
   * the log index of its first creation, or 0 if that is no longer known. `isClosed`: its deletion is being decided.
   * `isInert`: a paused copy of another agent.
   */
  agents: {
    id: string;
    created: number;
    firstCreated?: number;
    host: NodeId | undefined;
    isClosed?: true;
    isInert?: true;
  }[];
}

export type FlowOperation =
  | { type: 'noteRun'; note: RunNote }
  | { type: 'nodeCodeTypes'; code: string; consistency?: Consistency }
  /**
   * Asks the code of such an agent a question, without a step. The code may take its time. The answer is linearizable:
   * it leaves when all steps that it has seen are durable, and the holders have confirmed the epoch.
   */
  | { type: 'query'; agent: string; question: string; ttlMs: number };

export interface FlowResults {
  noteRun: { key: string };
  nodeCodeTypes: NodeCodeType[];
  query: Uint8Array;
}
