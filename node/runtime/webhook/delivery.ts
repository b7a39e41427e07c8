import { createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Report } from '../../core/interface/effect.ts';
import { modules } from '../../modules.ts';
import type { OutgoingHttp } from '../../outgoing/outgoing-http.ts';

export interface Receiver {
  url: string;
  /** Each key signs every request, so that a receiver can change its secret without a gap. */
  keys: readonly Uint8Array[];
}

export const answerWithinMs = 15_000;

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
    level: modules.levelOf(kind),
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
  outgoing: OutgoingHttp,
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
    const status = statusOf(await outgoing.send({ url, headers, body, signal }));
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

/** Returns the status of an answer, and discards its body. */
function statusOf(answer: IncomingMessage): number {
  answer.on('error', () => {}).resume();
  // The connection is used again only if the body came with the status: another body may never end.
  setImmediate(() => answer.complete || answer.destroy());
  return answer.statusCode ?? 0;
}
