import { blobOfSource, largeCodeOf } from '../../model/flows/blob-references.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';

/** The blobs that the kept versions of all types refer to. */
export const codeBlobs = ({ types }: ClusterState): string[] =>
  [...types.values()].flatMap((type) =>
    [type, ...(type.others ?? [])].flatMap(({ source }) => blobOfSource(source) ?? []),
  );

/** The large code of the present versions of the types that have agents. */
export function largeCodeInUse({ types, agents }: ClusterState): string[] {
  return [...types.values()].flatMap(({ type, source }) => {
    const blob = largeCodeOf(source);
    return blob !== undefined && agents.hasType(type) ? [blob] : [];
  });
}
