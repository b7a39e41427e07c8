import { readFile } from 'node:fs/promises';
import type { EventLevel } from './core/model/event-codes.ts';
import { fileText } from './core/primitives/file-text.ts';
import { EnvironmentError } from './environment-error.ts';

export interface WebhookSettings {
  url: string;
  secretFile: string;
  /** The lowest level of the events that are sent. */
  level: EventLevel;
}

const wrongUrl = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_WEBHOOK_URL', problem, 'https://ops.example.com/conclave');
const wrongSecret = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_WEBHOOK_SECRET_FILE', problem, '/etc/conclave/webhook.secret');

/** Checks the settings of the webhook. Throws `EnvironmentError`, without the URL, whose path may be a secret. */
export function readWebhook(
  text: (name: string, otherwise: string) => string,
  level: EventLevel,
): WebhookSettings | undefined {
  const url = text('CONCLAVE_WEBHOOK_URL', '');
  const secretFile = text('CONCLAVE_WEBHOOK_SECRET_FILE', '');
  if (url === '') return undefined;
  const parsed = URL.parse(url);
  if (parsed?.protocol !== 'http:' && parsed?.protocol !== 'https:') throw wrongUrl('is not an http or https URL');
  if (parsed.username !== '' || parsed.password !== '')
    throw wrongUrl('has a user or a password; the receiver checks the signature instead');
  if (secretFile === '') throw wrongSecret('is missing beside CONCLAVE_WEBHOOK_URL');
  return { url, secretFile, level };
}

/** The bounds of Standard Webhooks for a key. */
const keyBytes = { min: 24, max: 64 };
const secretsMax = 2;

/** Reads the keys that sign the requests. Throws `EnvironmentError`, whose message has nothing of the file's content. */
export async function readWebhookKeys(file: string): Promise<Uint8Array[]> {
  const bytes = await readFile(file).catch((error: Error) => {
    throw wrongSecret(`names a file that cannot be read (${error.message})`);
  });
  const secrets = fileText(bytes).trim().split(/\s+/);
  const keys = secrets.map((secret) => Buffer.from(/^whsec_([A-Za-z0-9+/]+={0,2})$/.exec(secret)?.[1] ?? '', 'base64'));
  if (keys.length <= secretsMax && keys.every(({ length }) => length >= keyBytes.min && length <= keyBytes.max))
    return keys;
  throw wrongSecret(
    `names a file that is not one or two lines of "whsec_" and ${keyBytes.min} to ${keyBytes.max} bytes in base64, ` +
      'such as "echo whsec_$(openssl rand -base64 32)" prints',
  );
}
