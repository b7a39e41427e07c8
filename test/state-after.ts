import { StateBytes } from '../node/agents/hosting/state-bytes.ts';
import type { StateUpdate } from '../node/agents/model/state-change.ts';

/** The state that follows from a runner's report about a task. */
export function stateAfter(before: Uint8Array, update: StateUpdate): Uint8Array {
  if (update instanceof Uint8Array) return update;
  return update === undefined ? before : StateBytes.of(before, 64).splice(update).bytes();
}
