import { Type } from 'typebox';
import { flag, text } from '../../json/fields.ts';
import type { Route } from '../route.ts';

/** The readiness probe for rolling updates. */
export const settledRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: '/health/settled',
    summary: 'Reports whether the node is ready, and has received its replicas since its start',
    description:
      'The status is 503 while the node is not. After the first status 200, the route answers as `/health/ready` does.',
    answer: Type.Object({ settled: flag(), reason: text() }),
    open: true,
    async handle(api, _request, reply) {
      const readiness = api.ready();
      const reason = readiness.ready ? await api.settling.waitsFor() : readiness.reason;
      const settled = readiness.ready && reason === '';
      if (!settled) reply.code(503).header('retry-after', '1');
      return { settled, reason };
    },
  },
];
