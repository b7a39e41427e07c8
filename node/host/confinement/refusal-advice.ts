import { reasonBytes, whyIn } from '../../lib/text.ts';
import type { RunnerReport } from '../runner/ports.ts';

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
  const longer = withAdvice(reason);
  return longer === reason ? value : reasonBytes(longer, late ? { late } : {});
}

/** The same report, with advice in the reason of a refused task or a failed instance. */
export function advised(report: RunnerReport): RunnerReport {
  if (report.type === 'agentFailed') return { ...report, reason: withAdvice(report.reason) };
  return report.type === 'taskRan' && !report.ok ? { ...report, value: advisedRefusal(report.value) } : report;
}
