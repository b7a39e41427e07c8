import type { NodeView } from '../../kernel/interface/views.ts';
import { errors } from '../../kernel/model/errors.ts';
import { type Api, perform } from './route.ts';

/** The shortest suffix of a node's id that can stand for the id, in characters. */
const idPartMin = 6;

/**
 * Finds a node by its id, its name or a suffix of its id. A live node takes precedence over dead ones with the same
 * name, and those over removed ones.
 */
export function findNode(nodes: readonly NodeView[], wanted: string): NodeView {
  const byId = nodes.find((node) => node.id === wanted);
  if (byId !== undefined) return byId;
  const meant = nodes.filter(
    (node) => node.name === wanted || (wanted.length >= idPartMin && node.id.endsWith(wanted)),
  );
  const alive = meant.filter((node) => node.membership === 'alive');
  const kept = meant.filter((node) => node.removed !== true);
  const [found, second] = [alive, kept].find(({ length }) => length > 0) ?? meant;
  if (found === undefined) throw errors.nodeUnknown({ node: wanted });
  if (second === undefined) return found;
  const ids = meant.map((node) => node.id).join(', ');
  throw errors.bodyMalformed({ reason: `"${wanted}" means more than one node; give one of the ids ${ids}` });
}

/** For the route of an operation on a `node`, which users may name as in `findNode`, and which must not have left. */
export async function withMember<Input extends { node: string }, Output>(
  input: Input,
  api: Api,
  next: (input: Input) => Promise<Output>,
): Promise<Output> {
  const { node } = input;
  const { id, membership, removed } = findNode(await perform(api, { type: 'nodes' }), node);
  if (removed === true) throw errors.nodeRemoved({ node });
  if (membership === 'left') throw errors.nodeUnknown({ node, left: true });
  return next({ ...input, node: id });
}
