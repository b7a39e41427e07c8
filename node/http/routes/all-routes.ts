import type { FastifyInstance } from 'fastify';
import { Type } from 'typebox';
import { admissionRoutes, keyRoutes } from '../../features/access/http.ts';
import { accountRoutes } from '../../features/accounts/http.ts';
import { backupRoutes } from '../../features/backup/http.ts';
import { blobRoutes } from '../../features/blobs/http.ts';
import { flowDeployRoutes } from '../../features/flows/http/deployment.ts';
import { flowServices } from '../../features/flows/http/services.ts';
import { flowRoutes } from '../../features/flows/http.ts';
import { gatewayRoutes } from '../../features/gateway/http.ts';
import { createHub } from '../../features/hub/http/state.ts';
import { hubRoutes } from '../../features/hub/http.ts';
import { kvRoutes } from '../../features/kv/http.ts';
import { auditRoute, eventRoutes, eventServices, metricsRoute } from '../../features/observability/http.ts';
import { protocolRoutes } from '../../features/protocols/http.ts';
import { registrantRoutes } from '../../features/registrants/http.ts';
import { sitesRoutes } from '../../features/sites/http.ts';
import { tokenRoutes } from '../../features/tokens/http.ts';
import { agentRoutes } from './agent-routes.ts';
import { nodeRoutes, tuningRoutes } from './cluster-routes.ts';
import { healthRoutes } from './health-routes.ts';
import { openapi } from './openapi.ts';
import type { Route, ServerBasis } from './route.ts';
import { taskRoutes } from './task-routes.ts';
import { groupRoutes, typeRoutes } from './type-routes.ts';

/** The HTTP part of the kernel and of each feature, in the order of the OpenAPI document. */
export const allRoutes: readonly Route[] = [
  ...healthRoutes,
  metricsRoute,
  ...nodeRoutes,
  ...admissionRoutes,
  ...tuningRoutes,
  ...agentRoutes,
  ...taskRoutes,
  ...flowRoutes,
  ...typeRoutes,
  ...blobRoutes,
  ...groupRoutes,
  ...flowDeployRoutes,
  ...gatewayRoutes,
  ...sitesRoutes,
  ...registrantRoutes,
  ...hubRoutes,
  ...eventRoutes,
  ...accountRoutes,
  auditRoute,
  ...tokenRoutes,
  ...keyRoutes,
  ...backupRoutes,
  ...protocolRoutes,
  {
    method: 'GET',
    url: '/openapi.json',
    summary: 'Describes all routes as an OpenAPI 3.1 document',
    answer: Type.Object({}),
    open: true,
    handle: () => describeApi(),
  },
  ...kvRoutes,
];

/** Creates the services of each feature that needs some for as long as a server lives. */
export const featureServices = (basis: ServerBasis, server: FastifyInstance) => ({
  ...eventServices(basis, server),
  ...flowServices(basis, server),
  hub: createHub(basis),
});

/** All routes as an OpenAPI document. */
export const describeApi = () => openapi(allRoutes);
