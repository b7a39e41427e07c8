import { dropping, isCount, type Workload } from '../../harness/workload.ts';
import { drawNoteBursts, Notes, noteBurstsMax } from './notes.ts';
import { drawRegister, Register, type RegisterSettings } from './register.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Largest number of bursts of commands at a leader that was just cut off; none when omitted. */
    noteBursts?: number;
    /** Clients that read and change one key; none when omitted. */
    register?: RegisterSettings;
  }
}

/** Keys that are written once. Every run has them. */
export const notesWorkload: Workload = {
  draw: ({ random, hasAllFaults }) => hasAllFaults && drawNoteBursts(random.fork('note bursts')),
  validate: ({ noteBursts }) => ({ noteBursts: isCount(noteBursts ?? 0, noteBurstsMax) }),
  simplifications: dropping('noteBursts'),
  start: ({ world, plan: { noteBursts: count }, ledger }) => ({
    participants: [new Notes(world, count === undefined ? undefined : { count, ledger })],
  }),
};

export const registerWorkload: Workload = {
  draw({ random, hasAllFaults }) {
    const register = hasAllFaults && drawRegister(random.fork('register'));
    return register && { register };
  },
  simplifications: dropping('register'),
  start: ({ world, plan }) => plan.register && { participants: [new Register(world, plan.register)] },
};
