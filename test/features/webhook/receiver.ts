import { randomBytes } from 'node:crypto';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

export const newSecret = (): string => `whsec_${randomBytes(32).toString('base64')}`;

export interface Received {
  path: string;
  headers: IncomingHttpHeaders & Record<string, string>;
  body: string;
  /** Status of the answer. */
  status: number;
}

/** A receiver of webhooks on loopback, which answers as the test says. */
export class WebhookReceiver {
  readonly requests: Received[] = [];
  answer = (response: ServerResponse): void => void response.writeHead(204).end();
  readonly #server = createServer((request, response) => {
    const note = (body: string): void => {
      this.answer(response);
      const headers = request.headers as Received['headers'];
      this.requests.push({ path: request.url ?? '', headers, body, status: response.statusCode });
    };
    // The sender may be killed in the middle of a request.
    text(request).then(note, () => {});
  });

  /** Returns the URL. */
  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/hook`;
  }

  answerWith(status: number, headers: Record<string, string> = {}): void {
    this.answer = (response) => void response.writeHead(status, headers).end();
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
