import { Type } from 'typebox';
import { flag, list, text } from '../json/fields.ts';
import { perform, type Route } from './route.ts';

/** The routes for health checks, which need no token. */
export const healthRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: '/health/live',
    summary: 'Answers as long as the process does',
    answer: Type.Object({ live: flag() }),
    open: true,
    handle: () => ({ live: true }),
  },
  {
    method: 'GET',
    url: '/health/ready',
    summary: 'Reports whether the node is a member and hears a leader with a majority',
    description: 'The status is 503 while the node is not ready, also while its disk hangs.',
    answer: Type.Object({ ready: flag(), reason: text() }),
    open: true,
    handle(api, _request, reply) {
      const { ready, reason } = api.ready();
      if (!ready) reply.code(503).header('retry-after', '1');
      return { ready, reason };
    },
  },
  {
    method: 'GET',
    url: '/health/fingerprints',
    summary: 'Lists the fingerprints of the certificates with which the members serve HTTPS',
    description:
      'A client that trusts this node can trust the others by them. The status is 503 while the node knows no members.',
    answer: Type.Object({ fingerprints: list(text()) }),
    open: true,
    async handle(api, _request, reply) {
      const nodes = await perform(api, { type: 'nodes' });
      if (nodes.length === 0) reply.code(503).header('retry-after', '1');
      return { fingerprints: [...new Set(nodes.flatMap(({ apiFingerprint }) => apiFingerprint ?? []))].sort() };
    },
  },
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
