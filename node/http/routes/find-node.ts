import type { FastifyRequest } from 'fastify';
import type { NodeView } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import type { NodeParams } from '../json/schemas.ts';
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

/** Returns the id of the node in the path, which must not have left. */
export async function memberIn(api: Api, request: FastifyRequest): Promise<string> {
  const { node: wanted } = request.params as NodeParams;
  const { id, membership, removed } = findNode(await perform(api, { type: 'nodes' }), wanted);
  if (removed === true) throw errors.nodeRemoved({ node: wanted });
  if (membership === 'left') throw errors.nodeUnknown({ node: wanted, left: true });
  return id;
}
