import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Call, type MockProvider, startMockProvider } from '../../../examples/mock-provider/provider.ts';

const data = new URL('../data/', import.meta.resolve('vega-datasets'));

/** What the examples ask of the world. `tool` and `finding` are a researcher's calls before and after its search. */
export type Request = 'plan' | 'tool' | 'search' | 'finding' | 'report' | 'publish' | DeskRequest;
type DeskRequest = 'prices' | 'analysis' | 'risk' | 'buy' | 'summary';

const firstWords: Record<string, Request> = {
  Split: 'plan',
  Write: 'report',
  Explain: 'analysis',
  Assess: 'risk',
  Sum: 'summary',
};

const requestOf = ({ prompt, tools, toolResults }: Call): Request | undefined =>
  tools.length > 0 ? (toolResults.length > 0 ? 'finding' : 'tool') : firstWords[prompt.split(' ')[0] ?? ''];

interface Hold {
  /** How many such requests still pass. */
  passing: number;
  held: number;
}

/** The provider, the search, the publisher, the prices and the broker. A test can hold any request without an answer. */
export class OutsideWorld {
  provider!: MockProvider;
  url = '';
  /** Each request to the publisher or the broker, also one that was held. */
  readonly effects: { request: Request; key: string; body: string }[] = [];
  readonly #holds = new Map<Request, Hold>();
  #released = Promise.withResolvers<void>();
  readonly #server = createServer((request, response) => void this.#answer(request).then((body) => response.end(body)));

  static async open(): Promise<OutsideWorld> {
    const world = new OutsideWorld();
    const isStream = (call: Call): boolean => call.body['stream'] === true;
    world.provider = await startMockProvider({
      answer: (call) => (isStream(call) ? undefined : world.#pass(requestOf(call))),
    });
    await once(world.#server.listen(0, '127.0.0.1'), 'listening');
    world.url = `http://127.0.0.1:${(world.#server.address() as AddressInfo).port}`;
    return world;
  }

  /** Holds the requests of a kind, behind the first `passing` ones. A stream is held in its middle. */
  hold(request: Request, passing = 0): Readonly<Hold> {
    const hold = { passing, held: 0 };
    this.#holds.set(request, hold);
    const when = (call: Call): boolean => requestOf(call) === request && ++hold.held > 0;
    if (request === 'report' || request === 'summary')
      void this.#released.promise.then(this.provider.hold({ when, afterPieces: 4 }).open);
    return hold;
  }

  release(): void {
    this.#holds.clear();
    this.#released.resolve();
    this.#released = Promise.withResolvers();
  }

  async close(): Promise<void> {
    this.release();
    this.#server.close().closeAllConnections();
    await this.provider.close();
  }

  async #pass(request: Request | undefined): Promise<undefined> {
    const hold = request && this.#holds.get(request);
    if (hold === undefined || hold.passing-- > 0) return;
    hold.held += 1;
    await this.#released.promise;
  }

  async #answer(incoming: IncomingMessage): Promise<string> {
    const { pathname, searchParams } = new URL(incoming.url ?? '', this.url);
    const [, request, file = ''] = pathname.split('/') as [string, Request, string?];
    const body = Buffer.concat(await incoming.toArray().catch(() => [])).toString();
    if (incoming.method === 'POST')
      this.effects.push({ request, key: String(incoming.headers['idempotency-key']), body });
    await this.#pass(request);
    return request === 'prices' ? readFile(new URL(file, data), 'utf8') : `Facts about ${searchParams.get('q')}.`;
  }
}
