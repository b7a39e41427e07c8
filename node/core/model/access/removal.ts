import type { NodeId } from '../../../kernel/wire/message.ts';

/** The decision that a node is out for good. */
export interface Removal {
  name: string;
  /** Name of the token with which the node was removed. */
  removedBy: string;
  /** The leader's clock, ms since 1970. */
  removedMs: number;
}

export type RemovedNode = Removal & { node: NodeId };

/** `force`: the node is removed even if agents cannot be recovered without it. */
export interface RemovalOrder {
  node: NodeId;
  removedBy: string;
  force?: boolean | undefined;
}

export type RemovalOperation = { type: 'removeNode' } & RemovalOrder;
export type RemovalCommand = {
  kind: 'memberRemove';
  /**
   * The earlier ids of the node's host, which this entry ousts. Absent in the entries that then remove those, and in older logs.
   */
  formers?: NodeId[];
} & RemovalOrder;
