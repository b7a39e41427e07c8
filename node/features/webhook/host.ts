import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { file } from '../../config/forms.ts';
import { defineSection, type Form, missingBeside, setting } from '../../config/setting.ts';
import { defineHost, type HostKernel, type HostPart } from '../../host/host-part.ts';
import { gauge, type Metric } from '../../kernel/interface/metric.ts';
import { eventLevels } from '../../kernel/model/event-codes.ts';
import { fileText } from '../../lib/file-text.ts';
import { OutgoingHttp } from '../../outgoing/outgoing-http.ts';
import type { WebhookBacklog } from './backlog.ts';
import { answerWithinMs, cloudEventOf, deliver, type Receiver, WebhookSender } from './host/sender.ts';
import { webhook } from './module.ts';

function whatIsWrongWithUrl(text: string): string | undefined {
  const url = URL.parse(text);
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') return 'is not an http or https URL';
  if (url.username === '' && url.password === '') return undefined;
  return 'has a user or a password; the receiver checks the signature instead';
}

/** Its errors do not repeat the URL, whose path may be a secret. */
const receiverUrl: Form<string> = {
  type: 'URL',
  parse: (text) => (whatIsWrongWithUrl(text) === undefined ? text : undefined),
  problem: (text) => whatIsWrongWithUrl(text) ?? '',
};

const settings = defineSection('Webhook', {
  url: setting.optional({
    variable: 'CONCLAVE_WEBHOOK_URL',
    form: receiverUrl,
    example: 'https://ops.example.com/conclave',
    description: "The receiver of the cluster's events.",
  }),
  secretFile: setting.optional({
    variable: 'CONCLAVE_WEBHOOK_SECRET_FILE',
    form: file,
    example: '/etc/conclave/webhook.secret',
    otherwise: 'required with a URL',
    description: 'One or two secrets that sign the requests, each a line of `whsec_` and base64.',
  }),
  level: setting.oneOf({
    variable: 'CONCLAVE_WEBHOOK_LEVEL',
    values: eventLevels,
    default: 'info',
    description: 'The lowest level of the events that are sent.',
  }),
});

/** The bounds of Standard Webhooks for a key. */
const keyBytes = { min: 24, max: 64 };
const secretsMax = 2;

/** Reads the keys that sign the requests. Throws `EnvironmentError`, whose message has nothing of the file's content. */
export async function readWebhookKeys(path: string): Promise<Uint8Array[]> {
  const bytes = await readFile(path).catch((error: Error) => {
    throw settings.secretFile.invalid(`names a file that cannot be read (${error.message})`);
  });
  const secrets = fileText(bytes).trim().split(/\s+/);
  const keys = secrets.map((secret) => Buffer.from(/^whsec_([A-Za-z0-9+/]+={0,2})$/.exec(secret)?.[1] ?? '', 'base64'));
  if (keys.length <= secretsMax && keys.every(({ length }) => length >= keyBytes.min && length <= keyBytes.max))
    return keys;
  throw settings.secretFile.invalid(
    `names a file that is not one or two lines of "whsec_" and ${keyBytes.min} to ${keyBytes.max} bytes in base64, ` +
      'such as "echo whsec_$(openssl rand -base64 32)" prints',
  );
}

function createSender({ environment, host, eventJson, reportEvent }: HostKernel, receiver: Receiver): WebhookSender {
  const outgoing = new OutgoingHttp(environment.outgoingVariables, answerWithinMs);
  return new WebhookSender({
    isLeader: () => host().node?.leads() === true,
    ask: (operation) => host().ask(operation),
    deliver: (cluster, event) => deliver(outgoing, receiver, cloudEventOf(cluster, event, eventJson(event))),
    onFailing: (reason) =>
      reportEvent('webhookFailing', `the webhook fails: ${reason}. Events wait for up to a day`, { reason }),
    nowMs: Date.now,
    pause: (ms) => delay(ms, undefined, { ref: false }),
  });
}

/** Every node has these, with or without a webhook of its own. */
export function backlogMetrics(
  backlog: Pick<WebhookBacklog, 'size' | 'oldestMs'> | undefined,
  nowMs: number,
): Metric[] {
  const ageMs = Math.max(0, nowMs - (backlog?.oldestMs ?? nowMs));
  return [
    gauge('conclave_webhook_backlog', 'Events that wait for the receiver of the webhook', backlog?.size ?? 0),
    gauge(
      'conclave_webhook_backlog_age_seconds',
      'Age of the oldest event that waits for the receiver of the webhook',
      ageMs / 1_000,
    ),
  ];
}

export const webhookHost = defineHost({
  settings,
  async configure(_setup, { url, secretFile, level }) {
    if (url === undefined) return undefined;
    if (secretFile === undefined) throw missingBeside(settings.secretFile, settings.url);
    return { url, level, keys: await readWebhookKeys(secretFile) };
  },
  start(kernel, config) {
    const sender = config && createSender(kernel, { url: config.url, keys: config.keys });
    return {
      settings: { webhookLevel: config?.level },
      onReport: (report) => sender?.onReport(report),
      metrics: () => [
        ...backlogMetrics(kernel.host().node?.state.of(webhook), Date.now()),
        ...(sender?.metrics() ?? []),
      ],
    } satisfies HostPart;
  },
});
