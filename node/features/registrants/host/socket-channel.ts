import type { WebSocket } from 'ws';
import type { LineChannel } from '../../../host/json-rpc/line-channel.ts';
import { isNotification } from '../../../host/json-rpc/process-protocol.ts';
import type { GuardedClient } from './guarded-client.ts';
import type { Session } from './session.ts';

/** A session over a WebSocket of its own: each line is a message, and the session ends with the connection. */
export class SocketChannel implements LineChannel {
  readonly #session: Session;
  /** Resolves without a socket if none could be opened. */
  readonly #socket: Promise<WebSocket | undefined>;

  constructor(client: GuardedClient, session: Session, bytesMax: number) {
    this.#session = session;
    this.#socket = client
      .openSocket(session.url, { headers: session.signature('GET'), bytesMax, signal: session.signal })
      .then(
        (socket) => this.#listen(socket),
        (error: Error) => void session.lose(error.message),
      );
  }

  #listen(socket: WebSocket): WebSocket {
    const session = this.#session;
    socket.on('message', (data) => session.onLine(data.toString()));
    socket.on('error', (error) => session.fail(`it sent an invalid message (${error.message})`));
    socket.on('close', () => session.lose('its connection closed'));
    socket.resume();
    return socket;
  }

  send(line: string): void {
    if (!isNotification(line)) this.#session.onRequest();
    void this.#socket.then((socket) => socket?.send(line));
  }

  async end(): Promise<void> {
    this.#session.end();
    // A closing handshake would wait for a registrant that may be silent.
    (await this.#socket)?.terminate();
  }
}
