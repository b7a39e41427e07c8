import type { RegistrantView } from '../../core/model/registrants/registrant.ts';
import { parseExactly } from '../../core/primitives/exact-json.ts';
import { addressOf, sendMessage } from '../routes/hub/messages.ts';
import { messageStatistics } from '../routes/hub/statistics.ts';
import { type Api, base } from '../routes/route.ts';
import { containersOf, isActive } from './containers.ts';
import { type Call, type EarlierRoute, timeText } from './earlier-route.ts';
import { objectIn, readFields, text } from './fields.ts';

/** With `validates`, only the subscriptions of active containers are listed. */
export async function communicationJson(api: Api, containers: readonly RegistrantView[], validates: boolean) {
  const { sent, received, routed, failed, subscriptions } = await messageStatistics(api);
  const active = new Set(containers.filter(isActive).map(({ id }) => id));
  const listed = Object.entries(subscriptions).filter(([container]) => !validates || active.has(container));
  return {
    active_containers: active.size,
    message_stats: { sent, received, routed, failed },
    subscriptions: Object.fromEntries(listed),
    // These routes have no way to ask for encryption.
    encryption_enabled: false,
    timestamp: timeText(),
    ...(validates && { validated_clusters: listed.length, validation_timestamp: timeText() }),
  };
}

const messageQuery = { source_container: text, target_container: text, message_type: text };

async function send({ api, caller, query, body }: Call) {
  const {
    source_container: from,
    target_container: target,
    message_type: type,
  } = readFields(query, messageQuery, 'query');
  const payload = objectIn(body, parseExactly);
  const to = target === '' ? { broadcast: true as const } : await addressOf(api, target);
  const { id } = await sendMessage(api, caller, { from, to, type, payload });
  // The hub's id is a time and a UUID.
  return { message_id: type === 'event' ? 'event_broadcast' : id.slice(id.indexOf('-') + 1) };
}

/** The routes of the hub. */
export const communicationRoutes: readonly EarlierRoute[] = [
  {
    method: 'GET',
    url: `${base}/communication/stats`,
    handle: async ({ api }) => communicationJson(api, await containersOf(api), false),
  },
  { method: 'POST', url: `${base}/communication/message`, role: 'task', handle: send },
];
