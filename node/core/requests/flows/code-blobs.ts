import { blobOfSource, hashIn, largeCodeOf } from '../../../agents/model/blob-references.ts';
import { codeIn } from '../../../agents/placement/deployment.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';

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

/**
 * The request with the source of a kept version or a `proposed` command that has the same large code, if there is one.
 * Several references name the same bytes, and the log's commands compare sources as text.
 */
export function withKeptSource<R extends { agentType: string; source?: string | undefined }>(
  { types }: ClusterState,
  request: R,
  proposed: Iterable<Draft> = [],
): R {
  const hashOf = (source = ''): string => hashIn(largeCodeOf(source) ?? '');
  const hash = hashOf(request.source);
  if (hash === '') return request;
  const type = types.get(request.agentType);
  const coming = [...proposed].map((draft) => (draft.kind === 'rolloutBegin' ? draft : codeIn(draft)));
  const codes = [type, ...(type?.others ?? []), ...coming.filter((code) => code?.type === request.agentType)];
  const kept = codes.find((code) => hashOf(code?.source) === hash);
  return kept === undefined ? request : { ...request, source: kept.source };
}
