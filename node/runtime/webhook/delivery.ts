import { createHmac } from 'node:crypto';
import { request as httpRequest, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { Report } from '../../core/interface/effect.ts';
import { levelOf } from '../../core/model/event-codes.ts';

export interface Receiver {
  url: string;
  /** Each key signs every request, so that a receiver can change its secret without a gap. */
  keys: readonly Uint8Array[];
}

const answerWithinMs = 15_000;

/** An event in the JSON format of CloudEvents 1.0. Its id is the same from every node and in every attempt. */
export function cloudEventOf(cluster: string, { index, atMs, kind, details }: Report, data: unknown) {
  const subject = details['agent'] ?? details['name'];
  return {
    specversion: '1.0',
    id: String(index),
    source: `/conclave/${cluster}`,
    type: `conclave.${kind}`,
    time: new Date(atMs).toISOString(),
    ...(typeof subject === 'string' && subject !== '' && { subject }),
    level: levelOf(kind),
    datacontenttype: 'application/json',
    data,
  };
}

/** The headers of Standard Webhooks 1.0. Dots divide the parts of the signed text, so the id must have none. */
function signed(keys: Receiver['keys'], name: string, body: string): Record<string, string> {
  const id = name.replaceAll(/[^\w-]/g, '_');
  const timestamp = String(Math.floor(Date.now() / 1_000));
  const signatures = keys.map((key) => createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64'));
  return {
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    'webhook-signature': signatures.map((signature) => `v1,${signature}`).join(' '),
  };
}

/** Sends an event once. Resolves with the reason if the receiver did not accept it, and never rejects. */
export async function deliver(
  { url, keys }: Receiver,
  event: ReturnType<typeof cloudEventOf>,
  withinMs = answerWithinMs,
): Promise<string | undefined> {
  const body = JSON.stringify(event);
  const headers = {
    'content-type': 'application/cloudevents+json; charset=utf-8',
    'user-agent': 'conclave',
    ...signed(keys, `${event.source.slice(1)}/${event.id}`, body),
  };
  const signal = AbortSignal.timeout(withinMs);
  try {
    const status = await post(new URL(url), { headers, signal }, body);
    if (status >= 200 && status < 300) return undefined;
    // A redirect would send the events to a place that the operator did not choose.
    const isRedirect = status >= 300 && status < 400;
    return `the receiver answered with status ${status}${isRedirect ? ', and redirects are not followed' : ''}`;
  } catch (error) {
    if (signal.aborted) return `the receiver did not answer within ${withinMs} ms`;
    // The error's own message may repeat the URL, whose path can be a secret.
    const { code, name } = error as NodeJS.ErrnoException;
    return `the receiver cannot be reached (${code ?? name})`;
  }
}

/** Resolves with the status of the answer. */
function post(url: URL, options: RequestOptions, body: string): Promise<number> {
  const request = url.protocol === 'https:' ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    const sent = request(url, { ...options, method: 'POST' }, (answer) => {
      resolve(answer.statusCode ?? 0);
      answer.on('error', () => {}).resume();
      // The connection is used again only if the body came with the status: another body may never end.
      setImmediate(() => answer.complete || answer.destroy());
    });
    sent.on('error', reject).end(body);
  });
}
