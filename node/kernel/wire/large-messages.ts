import type { Message, MessageOf, MessageType } from './message.ts';

/**
 * Names of exchanges between two nodes. A request, its repetitions and its answer have the same subject, by which the
 * layers above `Transfers` tell a message that is still on its way from a lost one.
 */
export const subjects = {
  call: (request: string) => `call ${request}`,
  task: ({ agent, task }: { agent: string; task: string }) => `task ${agent} ${task}`,
  steps: (agent: string, epoch: number, round: number) => `steps ${agent} ${epoch} ${round}`,
  seal: (agent: string, epoch: number) => `seal ${agent} ${epoch}`,
  piece: (round: number) => `piece ${round}`,
};

interface Cargo<Body> {
  /** The size of the fields that may be large. */
  bytes(body: Body): number;
  subject(body: Body): string;
}

const bytesOfEntries = ({ entries }: MessageOf<'replicate' | 'sealed'>): number =>
  entries.reduce((sum, { writes }) => sum + writes.length, 0);

const cargoes: { [K in MessageType]?: Cargo<MessageOf<K>> } = {
  replicate: { bytes: bytesOfEntries, subject: ({ agent, epoch, round }) => subjects.steps(agent, epoch, round) },
  sealed: { bytes: bytesOfEntries, subject: ({ agent, epoch }) => subjects.seal(agent, epoch) },
  statePiece: { bytes: ({ writes }) => writes.length, subject: ({ round }) => subjects.piece(round) },
  taskAsk: { bytes: ({ payload }) => payload.length, subject: subjects.task },
  taskAnswer: { bytes: ({ value }) => value.length, subject: subjects.task },
  forward: { bytes: ({ operation }) => operation.length, subject: ({ request }) => subjects.call(request) },
  answer: { bytes: ({ body }) => body.length, subject: ({ request }) => subjects.call(request) },
  routed: {
    bytes: ({ forward, answer }) => (forward?.operation ?? answer?.body)?.length ?? 0,
    subject: ({ forward, answer }) => subjects.call((forward ?? answer)?.request ?? ''),
  },
};

/** The size of what a message carries; 0 for the types that are never large. Raft paces its own messages. */
export const cargoBytesOf = ({ type, body }: Message): number => cargoes[type]?.bytes(body as never) ?? 0;

/** Undefined for the types that are never large. */
export const subjectOf = ({ type, body }: Message): string | undefined => cargoes[type]?.subject(body as never);
