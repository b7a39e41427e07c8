import type { FastifyRequest } from 'fastify';
import type { CallRequest } from '../../../core/hub/operations.ts';
import { noBytes } from '../../../core/primitives/bytes.ts';
import { fromBytes } from '../../../core/primitives/text.ts';
import { type Api, base, perform, type Route } from '../route.ts';
import type { BreakerView } from './breakers.ts';
import { callNode } from './proxy-routes.ts';
import { BreakersAnswer, StatisticsAnswer, type StatisticsJson } from './schemas.ts';
import { askEach, messageStatistics } from './statistics.ts';

const breakersUrl = `${base}/hub/breakers`;
const answerMsMax = 3_000;

/** The breakers of all living nodes, each asked with the caller's token. */
async function allBreakers(api: Api, { headers: { authorization = '' }, ip }: FastifyRequest) {
  const call: CallRequest = { method: 'GET', url: breakersUrl, headers: { authorization }, body: noBytes, address: ip };
  const nodes = (await perform(api, { type: 'nodes' })).filter(({ membership }) => membership === 'alive');
  const answers = await askEach(nodes, async (node) => {
    const { status, body } = await callNode(api, node, call, answerMsMax);
    if (status !== 200) return undefined;
    return (JSON.parse(fromBytes(body)) as BreakerView[]).map((view) => ({ node: node.name, ...view }));
  });
  const silent = nodes.filter((_, at) => answers[at] === undefined).map(({ name }) => name);
  return { breakers: answers.flatMap((views) => views ?? []), silent };
}

/** The routes for the statistics of the hub. */
export const statisticsRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/hub/stats`,
    summary: "Returns the cluster's counts of messages, subscriptions and circuit breakers",
    description: 'Each inbox keeps its own counts, which end when it is deleted.',
    answer: StatisticsAnswer,
    async handle(api, request): Promise<StatisticsJson> {
      const [messages, { breakers, silent }] = await Promise.all([messageStatistics(api), allBreakers(api, request)]);
      return { ...messages, breakers, silent: [...messages.silent, ...silent] };
    },
  },
  {
    method: 'GET',
    url: breakersUrl,
    summary: "Lists this node's circuit breakers",
    answer: BreakersAnswer,
    handle: (api) => api.hub.breakers.views(),
  },
];
