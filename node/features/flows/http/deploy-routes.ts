import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { flag, list, number, text } from '../../../http/json/fields.ts';
import { ForceQuery, GroupBody, idPattern } from '../../../http/json/schemas.ts';
import { type Api, consentIn, type Route } from '../../../http/routes/route.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { type Manifest, whatIsWrongWithManifest } from '../model/manifest.ts';
import { deleteFlows, deployFlows, replicasDefault } from './flow-deployment.ts';

const { Optional: maybe } = Type;
const closed = { additionalProperties: false };

const FlowSpecBody = Type.Object(
  {
    name: text(),
    description: maybe(text()),
    parallel: maybe(number()),
    budget: maybe(Type.Object({ tokens: maybe(number()), usd: maybe(number()), onLimit: maybe(text()) }, closed)),
    schedule: maybe(
      Type.Object({ cron: text(), timeZone: maybe(text()), input: text('JSON'), missed: maybe(text()) }, closed),
    ),
    a2a: maybe(flag()),
  },
  closed,
);

const { strategy, capabilities, constraints, holders, together, priority, preempt } = GroupBody.properties;

export const FlowsBody = Type.Object(
  {
    code: Type.Object(
      {
        blob: text('from `POST /api/v1/blobs`'),
        runtime: Type.Enum(['node', 'python3']),
      },
      closed,
    ),
    flows: list(FlowSpecBody, 'as the executor reports them for this code; the main flow comes first'),
    replicas: maybe(
      Type.Integer({
        minimum: 1,
        maximum: limits.deployCountMax,
        description: `number of agents that keep the runs; ${replicasDefault} for a new type`,
      }),
    ),
    strategy,
    capabilities,
    constraints,
    holders,
    together,
    priority,
    preempt,
  },
  closed,
);
export type FlowsBody = Static<typeof FlowsBody>;

export const FlowsDeployed = Type.Object({
  type: text(),
  version: number(),
  changed: flag('false if the cluster had this code and these settings'),
  agents: list(text()),
});
export type FlowsDeployed = Static<typeof FlowsDeployed>;

const TypeOfFlows = Type.Object({ flow: Type.String({ pattern: idPattern, description: 'name of the type' }) });

const typeIn = (request: FastifyRequest): string => (request.params as Static<typeof TypeOfFlows>).flow;

/** Throws `bodyMalformed` unless agents could run the flows. */
async function checkManifest(api: Api, manifest: Manifest): Promise<void> {
  const wrong = whatIsWrongWithManifest(manifest);
  if (wrong !== undefined) throw errors.bodyMalformed({ reason: wrong });
  for (const { name, schedule } of manifest.flows) {
    const why = schedule && (await api.schedules()).whatIsWrongWithSchedule(schedule, Date.now());
    if (why !== undefined) throw errors.bodyMalformed({ reason: `the schedule of the flow "${name}": ${why}` });
  }
  await api.blobs.hold(manifest.code.blob);
}

/** The routes that create, change and delete a type of flows. */
export const flowDeployRoutes: readonly Route[] = [
  {
    method: 'PUT',
    url: '/api/v1/flows/:flow',
    summary: 'Deploys a type of flows, or new code for it',
    description:
      'Answers when all agents of the type run this code. Omitted fields keep their values. Runs go on with the code ' +
      'that they began with. Fewer `replicas` delete the youngest agents with their runs.',
    answer: FlowsDeployed,
    errors: [
      'commandInvalid',
      'blobUnknown',
      'workUnfinished',
      'flowsNotReady',
      'groupChanged',
      'versionsTooMany',
      'strategyUnknown',
    ],
    params: TypeOfFlows,
    querystring: ForceQuery,
    body: FlowsBody,
    async handle(api, request) {
      const type = typeIn(request);
      const { code, flows, ...placement } = request.body as FlowsBody;
      const manifest = { code: { blob: code.blob, runtime: code.runtime }, flows } as Manifest;
      await checkManifest(api, manifest);
      return deployFlows(api, { type, manifest, placement, consent: consentIn(request) });
    },
  },
  {
    method: 'DELETE',
    url: '/api/v1/flows/:flow',
    summary: 'Deletes a type of flows with its agents and their runs',
    answer: Type.Object({ type: text(), agents: list(text(), 'they end one after the other') }),
    errors: ['flowUnknown', 'workUnfinished', 'groupChanged'],
    params: TypeOfFlows,
    querystring: ForceQuery,
    handle: (api, request) => deleteFlows(api, typeIn(request), consentIn(request)),
  },
];
