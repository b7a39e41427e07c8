import type { EnvelopeChoice } from './messages.ts';

/** Identity of a node: its libp2p peer id (Ed25519) as text. */
export type NodeId = string;

/** A message between nodes, over a direct stream or by gossip: a type and its body. */
export type Message = EnvelopeChoice;

export type MessageType = Message['type'];

export type MessageOf<K extends MessageType> = Extract<Message, { type: K }>['body'];

/** Creates a replica's answer to `replicate`. */
export const replicated = (body: MessageOf<'replicated'>): { type: 'replicated'; body: MessageOf<'replicated'> } => ({
  type: 'replicated',
  body,
});

/** Gossip topics; all other messages go over direct streams. */
export type Topic = 'members' | 'load';

export type {
  BranchHere,
  BranchRecord,
  Contact,
  DeadLetter,
  Load,
  LogState,
  Position,
  Profile,
  Proof,
  ReplicaStep,
  ReplicasOfAgent,
  Rumor,
  StepEntry,
  TaskResult,
  TraceContext,
} from './messages.ts';
