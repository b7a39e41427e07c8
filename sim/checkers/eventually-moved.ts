import { Violation } from '../engine/checker.ts';

const name = 'eventually-moved';

/** A move between home and a site that has ended, and that no fault has disturbed. */
export interface EndedMove {
  agent: string;
  target: string;
  /** Whether a node could take the agent when the move began. A broken node counts until it is declared dead. */
  hadRoom: boolean;
  /** Whether a healthy node could take the agent both then and when the move had ended. */
  keptRoom: boolean;
  hasArrived: boolean;
  /** Whether the agent was stopped for the move. */
  wasSealed: boolean;
  /** Why home's log aborted the move, if it did. */
  reason: string | undefined;
}

/**
 * A move succeeds if its target has room throughout. Without room it is refused for that reason, before the agent
 * stops. A target that loses its room meanwhile may also let the copy wait until the move's time is up.
 */
export function judgeMove(move: EndedMove): Violation | undefined {
  const wrong = whatIsWrong(move);
  const { agent, target, reason = 'none' } = move;
  return wrong === undefined
    ? undefined
    : new Violation(name, `the move of ${agent} to ${target} ${wrong}; its reason: ${reason}`);
}

function whatIsWrong({ hadRoom, keptRoom, hasArrived, wasSealed, reason = '' }: EndedMove): string | undefined {
  if (hasArrived) return hadRoom ? undefined : 'succeeded, though no node could take the agent';
  if (keptRoom) return 'failed, though a node could take the agent';
  if (!hadRoom && wasSealed) return 'stopped the agent, though no node could take it';
  const isNamed =
    /no node of .* can take the agent/.test(reason) || (wasSealed && /at the target in time/.test(reason));
  return isNamed ? undefined : 'failed for another reason than the lack of room';
}
