/** A path that the operator of a node opens to the confined code of a type. */
export interface Grant {
  /** The name of an agent type, or `everyType`. */
  type: string;
  path: string;
  isWritable: boolean;
}

export const everyType = '*';
