import { isIPv6 } from 'node:net';
import { ownerOf } from '../../core/model/access/owner.ts';
import { type Registration, registrantLimits } from '../../core/model/registrants/registrant.ts';
import type { Fields } from '../../core/primitives/plain-json.ts';
import { base, perform } from '../routes/route.ts';
import { containerJson, containerOf, containersOf, otherResourcesKey } from './containers.ts';
import { type Call, type EarlierRoute, hasCode, Refusal, timeDigits } from './earlier-route.ts';
import { flag, object, optional, readBody, readFields, text, texts, whole, withDefault } from './fields.ts';

/** Two of the agent container's heartbeats may be missing, which come every 30 s. */
const leaseMs = 65_000;
const portDefault = 8_001;

const hostAddress = {
  ...text,
  msg: 'Input should be a host name or an IP address',
  read: (value: unknown) =>
    typeof value === 'string' && (isIPv6(value) || /^[\w.-]+$/.test(value)) ? value : undefined,
};

const registerBody = {
  container_name: text,
  host_address: hostAddress,
  api_port: optional(whole(1, 65_535)),
  capabilities: withDefault(texts, []),
  resources: withDefault(object, {}),
  metadata: withDefault(object, {}),
  api_endpoint: withDefault({ ...text, read: (value) => text.read(value) ?? '' }, ''),
};

const heartbeatBody = {
  container_id: text,
  health_score: whole(0, 100),
  resources: withDefault(object, {}),
  active_agents: optional(whole(0, Number.MAX_SAFE_INTEGER)),
};

/** Divides resources into the amounts that the registry takes, and the rest. */
function divided(resources: Fields): { amounts: Record<string, number>; others: Fields } {
  const entries = Object.entries(resources);
  const amounts = entries
    .filter((entry): entry is [string, number] => Number.isFinite(entry[1]) && Number(entry[1]) >= 0)
    .slice(0, registrantLimits.amountsMax);
  const others = entries.filter(([name]) => !amounts.some(([taken]) => taken === name));
  return { amounts: Object.fromEntries(amounts), others: Object.fromEntries(others) };
}

function registrationIn(body: string): Registration {
  const given = readBody(body, registerBody);
  const { host_address: host, capabilities } = given;
  // The agent container omits `api_port`, and has its port only in `api_endpoint`.
  const port = given.api_port ?? (URL.parse(given.api_endpoint)?.port || portDefault);
  const { amounts, others } = divided(given.resources);
  return {
    name: given.container_name,
    url: `http://${isIPv6(host) ? `[${host}]` : host.toLowerCase()}:${port}`,
    protocol: 'earlier',
    source: 'registered',
    capabilities,
    resources: amounts,
    metadata: { ...given.metadata, ...(Object.keys(others).length > 0 && { [otherResourcesKey]: others }) },
    leaseMs,
  };
}

async function register({ api, caller, body }: Call) {
  const registration = registrationIn(body);
  // A container that registers again may have restarted. Under a new id it gets its agents again, or others do.
  const idNumber = Number(timeDigits());
  const { id } = await perform(api, { type: 'register', registration, owner: ownerOf(caller), idNumber });
  return { success: true, container_id: id, message: `Container ${registration.name} registered` };
}

async function heartbeat({ api, caller, id, body }: Call) {
  const { health_score: score, resources } = readBody(body, heartbeatBody);
  const { amounts: load } = divided(resources);
  // Not even an admin speaks for another account's container.
  await perform(api, { type: 'heartbeat', registrant: id, score, load, owner: ownerOf(caller) }).catch(
    (error: Error) => {
      if (!hasCode(error, 'registrantUnknown')) throw error;
      throw new Refusal(403, `Container ${id} not found. Nothing was changed. Log in and register again.`);
    },
  );
  return { status: 'acknowledged' };
}

/** The routes for containers. An agent container registers again after status 403, and after no other. */
export const containerRoutes: readonly EarlierRoute[] = [
  {
    method: 'GET',
    url: `${base}/containers`,
    async handle({ api, query }) {
      const { include_inactive: all } = readFields(query, { include_inactive: withDefault(flag, false) }, 'query');
      return (await containersOf(api)).filter(({ state }) => all || state !== 'inactive').map(containerJson);
    },
  },
  {
    method: 'GET',
    url: `${base}/containers/:id`,
    async handle({ api, id }) {
      const container = await containerOf(api, id);
      return { ...containerJson(container), deployed_agents: container.agents };
    },
  },
  { method: 'POST', url: `${base}/containers/register`, role: 'task', isUnlimited: true, handle: register },
  {
    method: 'POST',
    url: `${base}/containers/:id/heartbeat`,
    role: 'task',
    isUnlimited: true,
    invalidTokenStatus: 403,
    handle: heartbeat,
  },
  {
    method: 'DELETE',
    url: `${base}/containers/:id`,
    role: 'task',
    async handle({ api, caller, id }) {
      await perform(api, {
        type: 'deregister',
        registrant: id,
        owner: ownerOf(caller),
        asAdmin: caller.role === 'admin',
      });
      return { success: true, message: `Container ${id} deregistered` };
    },
  },
];
