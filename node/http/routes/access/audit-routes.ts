import { type Static, Type } from 'typebox';
import { type AuditEntry, auditLimits } from '../../../core/model/access/audit.ts';
import { list, number, orNull, text } from '../../json/fields.ts';
import { limitPattern, numberText, ReadQuery } from '../../json/schemas.ts';
import { base, consistencyIn, type Route, read } from '../route.ts';

const limitDefault = 100;

const Word = (description: string) => Type.Optional(Type.String({ minLength: 1, maxLength: 128, description }));
const Whole = (description: string) => Type.Optional(numberText(description));

const AuditQuery = Type.Object({
  token: Word('only changes by the token with this name or id'),
  address: Word('only changes from this IP address'),
  request_id: Word('only the changes of this request'),
  kind: Word('only changes of this kind, such as `agentDeleted`'),
  text: Word('only changes whose text contains this, such as the name of an agent'),
  since_ms: Whole('only changes from this time on'),
  before: Whole('only changes below this log index: the `next` of the previous answer'),
  limit: Type.Optional(
    Type.String({
      pattern: limitPattern,
      description: `entries in the answer, 1 to 1000; ${limitDefault} when omitted`,
    }),
  ),
  ...ReadQuery.properties,
});
export type AuditQuery = Static<typeof AuditQuery>;

const AuditAnswer = Type.Object({
  entries: list(
    Type.Object({
      index: number('log index of the change'),
      at_ms: number("by the leader's clock"),
      kind: text("the code of the change's event, or `leaderRequested`"),
      text: text(),
      requester: orNull(
        Type.Object({
          name: text('name of the token'),
          token_id: orNull(text(), 'id of a token that is listed'),
          address: text('IP address of the connection'),
          node: text('name of the node at which the request arrived'),
          request_id: text('the header `X-Request-Id` of the request, or of its answer'),
        }),
        '`null`: a node asked by itself, or a node of the first release handled the request',
      ),
    }),
    'newest first',
  ),
  next: orNull(number(), 'more entries match: ask again with this as `before`'),
  gap_through: orNull(number(), 'this node may lack changes up to this log index: the first release made its snapshot'),
});
export type AuditAnswer = Static<typeof AuditAnswer>;

function entryJson({ index, atMs, kind, text, requester: by }: AuditEntry): AuditAnswer['entries'][number] {
  const requester =
    by === undefined
      ? null
      : { name: by.name, token_id: by.tokenId || null, address: by.address, node: by.node, request_id: by.requestId };
  return { index, at_ms: atMs, kind, text, requester };
}

const numberOf = (given: string | undefined): number | undefined => (given === undefined ? undefined : Number(given));

export const auditRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/audit`,
    role: 'admin',
    summary: 'Lists the changes of the cluster, with who asked for each',
    description:
      `The trail keeps the latest ${auditLimits.entriesOfKindMax} changes of each kind. It has no tasks, no refused ` +
      'requests, and no values or secrets.',
    querystring: AuditQuery,
    answer: AuditAnswer,
    async handle(api, request, reply): Promise<AuditAnswer> {
      const { token, address, request_id: requestId, kind, text, ...query } = request.query as AuditQuery;
      const [sinceMs, before] = [numberOf(query.since_ms), numberOf(query.before)];
      const filter = { token, address, requestId, kind, text, sinceMs, before };
      const limit = numberOf(query.limit) ?? limitDefault;
      const page = await read(api, { type: 'audit', filter, limit, ...consistencyIn(request) }, reply);
      return { entries: page.entries.map(entryJson), next: page.next ?? null, gap_through: page.gapThrough || null };
    },
  },
];
