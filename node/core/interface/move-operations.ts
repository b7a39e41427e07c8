import type { StepName } from '../model/branch.ts';
import type { CheckpointPiece, MoveOrder } from '../model/sites/move.ts';
import { nodeNamePattern } from '../primitives/name-text.ts';
import { isObject } from '../primitives/plain-json.ts';
import { type Check, checkAgent, checkRead, isId, isIndex } from './operation-check.ts';
import { checkCode, checkRestoredAgent } from './restored-checks.ts';

export type MoveOperation =
  /**
   * Moves an agent to a site or, without `site`, home. Answered when the move has ended, or within 10 s; with `wait`
   * false, as soon as it has begun.
   */
  | { type: 'siteMove'; agent: string; site?: string | undefined; wait?: boolean }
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
  siteMove(f) {
    if (f.site !== undefined && !(typeof f.site === 'string' && nodeNamePattern.test(f.site))) return 'name of a site';
    return f.wait === undefined || typeof f.wait === 'boolean' ? checkAgent(f) : 'wait';
  },
  sealedStep: checkSealed,
  sealedPiece: (f) => (isIndex(f.epoch) && isIndex(f.offset) ? checkSealed(f) : 'epoch or offset'),
};

/** Checks an agent that home wants to move to this site. */
export const checkMover: Check = ({ agent, code }) => {
  if (!isObject(agent) || !isObject(code)) return 'agent or code';
  if ((agent.remote ?? code.remote) !== undefined || agent.partition === 'autonomous') return 'kind of agent';
  return checkCode(code) ?? checkRestoredAgent(agent);
};

const checkNamed: Check = (f) => (isId(f.name) && isIndex(f.move) ? undefined : 'name or move');

export const moveOrderChecks: Record<MoveOrder['kind'], Check> = {
  moveSeal: checkNamed,
  moveArrive: (f) => (isIndex(f.move) ? checkMover(f) : 'move'),
  moveEnd: (f) => (typeof f.runs === 'boolean' ? checkNamed(f) : 'end'),
};
