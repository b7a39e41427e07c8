import { Client } from '../../../sdk/client/client.ts';
import type { Fetch } from '../../../sdk/client/connection.ts';
import { type ConnectOptions, Nodes } from '../../../sdk/client/nodes.ts';

export interface Sent {
  node: string;
  /** Method and path below `/api/v1`. */
  request: string;
  headers: Record<string, string>;
  body: unknown;
}

/** An error is a lost connection. A text is a stream that ends there, and `{ stalls }` one that stays silent after it. */
export type Answer = Response | Error | string | { stalls: string } | 'silence';

export const refusal = (status: number, code: string, headers = {}): Response =>
  Response.json({ error: { code, message: code, details: {} } }, { status, headers });

/** Three nodes that give these answers in turn, or those of a function. No socket is opened. */
export function scripted(answers: Answer[] | ((sent: Sent) => Answer), options: Partial<ConnectOptions> = {}) {
  const sent: Sent[] = [];
  const fetch: Fetch = async (url, { method, headers, body, signal }) => {
    const { host: node, pathname, search } = new URL(url);
    const request = `${method} ${pathname.replace('/api/v1', '')}${search}`;
    const one = { node, request, headers, body: typeof body === 'string' ? JSON.parse(body) : body };
    sent.push(one);
    const answer = (Array.isArray(answers) ? answers.shift() : answers(one)) ?? new Error('the script is over');
    if (answer instanceof Error) throw answer;
    if (answer instanceof Response) return answer;
    if (answer === 'silence')
      return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    const bytes = new TextEncoder().encode(typeof answer === 'string' ? answer : answer.stalls);
    const stream = new ReadableStream({
      start(controller) {
        // In parts that end within lines and characters.
        for (let at = 0; at < bytes.length; at += 7) controller.enqueue(bytes.subarray(at, at + 7));
        if (typeof answer === 'string') controller.close();
        else signal.addEventListener('abort', () => controller.error(signal.reason));
      },
    });
    return new Response(stream, { headers: { 'content-type': 'text/event-stream' } });
  };
  const nodes = new Nodes({ nodes: 'http://a,http://b,http://c', token: 't', fetch, ...options });
  return { sent, nodes, client: new Client(nodes) };
}
