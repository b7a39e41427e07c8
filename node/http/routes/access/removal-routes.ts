import { type Static, Type } from 'typebox';
import { number, text } from '../../json/fields.ts';
import { NodeParams } from '../../json/schemas.ts';
import { findNode } from '../find-node.ts';
import { type Api, base, nameOfCaller, perform, type Route } from '../route.ts';

const RemovalAnswer = Type.Object({
  node: text('its id'),
  name: text(),
  removed_by: text('name of the token with which it was removed'),
  removed_ms: number("by the leader's clock"),
});
export type RemovalAnswer = Static<typeof RemovalAnswer>;

const RemovalQuery = Type.Object(
  {
    force: Type.Optional(
      Type.Enum(['true', 'false'], { description: 'even if agents cannot be recovered without the node' }),
    ),
  },
  { additionalProperties: false },
);

/** The peer id of an Ed25519 key. */
const nodeIdPattern = /^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/;

/** A whole id needs no member: a node that was forgotten, or has not joined yet, may have the keys as well. */
async function idOf(api: Api, wanted: string): Promise<string> {
  if (nodeIdPattern.test(wanted)) return wanted;
  return findNode(await perform(api, { type: 'nodes', consistency: 'leader' }), wanted).id;
}

/** The route by which an operator shuts a node out. */
export const removalRoutes: readonly Route[] = [
  {
    method: 'DELETE',
    url: `${base}/nodes/:node`,
    role: 'admin',
    summary: 'Removes a node for good',
    description:
      'The node need not answer. Its agents are recovered elsewhere, and every member refuses its id from then on. A whole ' +
      'id may also name a node that is not listed. The request can be repeated.',
    params: NodeParams,
    querystring: RemovalQuery,
    answer: RemovalAnswer,
    errors: ['nodeUnknown', 'removalLosesMajority', 'removalLosesState'],
    async handle(api, request): Promise<RemovalAnswer> {
      const node = await idOf(api, (request.params as NodeParams).node);
      const force = (request.query as Static<typeof RemovalQuery>).force === 'true';
      const removal = await perform(api, { type: 'removeNode', node, removedBy: nameOfCaller(request), force });
      return { node, name: removal.name, removed_by: removal.removedBy, removed_ms: removal.removedMs };
    },
  },
];
