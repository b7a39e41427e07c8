import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

type OtlpAttributes = { key: string; value: Record<string, unknown> }[];

interface OtlpSpan {
  traceId: string;
  spanId: string;
  parentSpanId?: string;
  traceState?: string;
  name: string;
  attributes: OtlpAttributes;
  /** OTLP leaves out empty lists. */
  events?: { name: string }[];
  links?: { traceId: string; spanId: string }[];
  status: { code: number };
}

interface OtlpExport {
  resourceSpans: { resource: { attributes: OtlpAttributes }; scopeSpans: { spans: OtlpSpan[] }[] }[];
}

/** A span with the attributes of its resource among its own. */
export type Collected = Omit<OtlpSpan, 'attributes'> &
  Required<Pick<OtlpSpan, 'events' | 'links'>> & { attributes: Record<string, unknown> };

const plain = (attributes: OtlpAttributes): Record<string, unknown> =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]));

/** A collector of traces on loopback that takes OTLP as JSON. */
export class Collector {
  readonly spans: Collected[] = [];
  /** The headers of every export, also of those that were not taken. */
  readonly exports: IncomingHttpHeaders[] = [];
  /** `refuses`: with 401 and the headers that it got. `hangs`: it never answers. */
  behaviour: 'takes' | 'refuses' | 'hangs' = 'takes';
  readonly #server = createServer((request, response) => void this.#take(request, response).catch(() => {}));

  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  trace(traceId: string): Collected[] {
    return this.spans.filter((span) => span.traceId === traceId);
  }

  async #take(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { resourceSpans } = (await json(request)) as OtlpExport;
    this.exports.push(request.headers);
    if (this.behaviour === 'hangs') return;
    if (request.url !== '/v1/traces') return void response.writeHead(404).end();
    if (this.behaviour === 'refuses') return void response.writeHead(401).end(JSON.stringify(request.headers));
    for (const { resource, scopeSpans } of resourceSpans) {
      for (const span of scopeSpans.flatMap(({ spans }) => spans)) {
        this.spans.push({
          events: [],
          links: [],
          ...span,
          attributes: plain([...resource.attributes, ...span.attributes]),
        });
      }
    }
    response.end('{}');
  }
}
