import type { StepName } from '../../agents/model/branch.ts';
import { type Check, checkRead, isIndex } from '../../kernel/interface/operation-check.ts';
import type { CheckpointPiece } from './model/move.ts';

export type MoveOperation =
  /** From a leader to the agent's host: the last step of an agent that is sealed for this move. */
  | { type: 'sealedStep'; agent: string; move: number; ttlMs: number }
  /** The same for its checkpoint, which names `epoch` even if the sealed agent has been recovered since. */
  | { type: 'sealedPiece'; agent: string; move: number; epoch: number; offset: number; ttlMs: number };

export interface SealedResults {
  /** `receivers`: the names to which the agent has open messages. */
  sealedStep: StepName & { receivers: string[] };
  sealedPiece: CheckpointPiece;
}

const checkSealed: Check = (f) => (isIndex(f.move) ? checkRead(f) : 'move');

export const moveChecks: Record<MoveOperation['type'], Check> = {
  sealedStep: checkSealed,
  sealedPiece: (f) => (isIndex(f.epoch) && isIndex(f.offset) ? checkSealed(f) : 'epoch or offset'),
};
