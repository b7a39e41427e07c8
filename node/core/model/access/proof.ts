import type { NodeId, Proof } from '../../../kernel/wire/message.ts';

/**
 * The keys that can sign a node id. `joinKey`: the operator's secret for new nodes; the signer is its public half. `host`: the
 * first identity of a data directory; the signer is that node id.
 */
export type ProofKind = 'joinKey' | 'host';

/** The signatures that the host of the core makes and checks. A signature names a node id, so no other node can use it. */
export interface Proofs {
  /** The signatures of this node's id. */
  own(): { [K in ProofKind]?: Proof };
  /** Never throws, whatever the proof contains. */
  verify(kind: ProofKind, node: NodeId, proof: Proof): boolean;
}

export const noProofs: Proofs = { own: () => ({}), verify: () => false };
