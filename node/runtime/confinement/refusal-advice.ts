import { reasonBytes, whyIn } from '../../core/primitives/text.ts';
import type { RunnerEvents } from '../runner/ports.ts';

/** How Node and Python name a refused call. */
const refusal = /\bEACCES\b|\[Errno 13]/;
/** Python names no path when it cannot create a semaphore. */
const ofSharedMemory = /\/dev\/shm|\[Errno 13] Permission denied$/;
const advice =
  "agents and flows are confined: they can write to TMPDIR, and the node's operator opens other paths with CONCLAVE_GRANTS";
const sharedMemoryAdvice = '; Python\'s multiprocessing and browsers need "*=/dev/shm:rw"';

/** Adds what to do to the text of an error that the confinement may have caused. The system says only "denied". */
export function withAdvice(message: string): string {
  if (!refusal.test(message) || message.includes(advice)) return message;
  return `${message} (${advice}${ofSharedMemory.test(message) ? sharedMemoryAdvice : ''})`;
}

function advisedRefusal(value: Uint8Array): Uint8Array {
  const { reason, late } = whyIn(value);
  const advised = withAdvice(reason);
  return advised === reason ? value : reasonBytes(advised, late ? { late } : {});
}

/** The same events, with advice in the reasons of refused tasks and failed instances. */
export const advising = (events: RunnerEvents): RunnerEvents => ({
  ...events,
  ran: (agent, epoch, task, ok, value, ...rest) =>
    events.ran(agent, epoch, task, ok, ok ? value : advisedRefusal(value), ...rest),
  failed: (agent, epoch, reason, ...rest) => events.failed(agent, epoch, withAdvice(reason), ...rest),
});
