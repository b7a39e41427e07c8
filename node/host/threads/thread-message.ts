import { batchBytesMax, callBytesMax } from '../../agents/hosting/store-calls.ts';
import type { StateChange } from '../../agents/model/state-change.ts';
import { chunkBytes } from '../runner/ports.ts';
import type { FromWorker } from './worker.ts';

const isBytes = (value: unknown): value is Uint8Array => value instanceof Uint8Array;

/**
 * Validates a message from a thread; undefined if it is malformed. The code of an agent can send such messages and must
 * not be able to crash the node.
 */
export function checkedMessage(received: unknown): Exclude<FromWorker, { type: 'loaded' }> | undefined {
  if (typeof received !== 'object' || received === null) return undefined;
  const message = received as Record<string, unknown>;
  const { type, slot, task, ok, value, state, change, outputs, reason, bytes, pid, runs, call, rows } = message;
  if (type === 'program' && Number.isSafeInteger(pid)) return { type, pid: Number(pid), runs: runs === true };
  if (!Number.isSafeInteger(slot)) return undefined;
  const from = { slot: Number(slot) };
  if (type === 'left' || type === 'pong') return { type, ...from };
  if (type === 'chunk' && isBytes(bytes) && bytes.byteLength <= chunkBytes) return { type, ...from, bytes };
  if (type === 'failed' && typeof reason === 'string') return { type, ...from, reason };
  if (type === 'storeCall' && typeof task === 'string' && isBytes(call) && call.byteLength <= callBytesMax)
    return { type, ...from, task, call };
  if (rows !== undefined && !(isBytes(rows) && rows.byteLength <= batchBytesMax)) return undefined;
  if (type === 'started' && (state === undefined || isBytes(state))) return { type, ...from, state, rows };
  if (typeof task !== 'string' || !isBytes(value)) return undefined;
  if (type === 'progress') return { type, ...from, task, value };
  if (type !== 'ran' || typeof ok !== 'boolean' || !isChange(change)) return undefined;
  return outputs === undefined || isBytes(outputs)
    ? { type, ...from, task, ok, value, change, outputs, rows }
    : undefined;
}

/** Checks the types only. The node checks whether the change fits the state. */
function isChange(received: unknown): received is StateChange | undefined {
  if (received === undefined) return true;
  if (typeof received !== 'object' || received === null) return false;
  const { previousLength, offset, removed, inserted } = received as Record<string, unknown>;
  return [previousLength, offset, removed].every(Number.isSafeInteger) && isBytes(inserted);
}
