import { once } from 'node:events';
import { createServer, type IncomingMessage, STATUS_CODES } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { limits } from './protocol.ts';

type OnUpgrade = (request: IncomingMessage, stream: Duplex, head: Buffer) => void;

export interface LinkPort {
  port: number;
  /** Also ends all connections. */
  close(): Promise<void>;
}

const headerBytesMax = 8 * 1024;

/** Answers a request for a WebSocket with an error. */
export function refuseUpgrade(stream: Duplex, status: number): void {
  stream.on('error', () => {});
  const answer = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;
  stream.end(answer, () => stream.destroy());
}

/** Listens on a port that takes WebSockets and serves nothing else. Rejects when the port cannot be had. */
export async function openLinkPort(
  { host, port }: { host: string | undefined; port: number },
  connectionsMax: number,
  onUpgrade: OnUpgrade,
): Promise<LinkPort> {
  const open = new Set<Socket>();
  const deadlines = new WeakMap<Duplex, NodeJS.Timeout>();
  const server = createServer({ maxHeaderSize: headerBytesMax }, (_request, response) => {
    response.writeHead(426, { connection: 'close', upgrade: 'websocket', 'content-type': 'text/plain' });
    response.end('This port takes the links of Conclave sites, and nothing else.\n');
  });
  server.maxConnections = connectionsMax;
  server.on('connection', (socket: Socket) => {
    open.add(socket);
    deadlines.set(socket, setTimeout(() => socket.destroy(), limits.handshakeMs).unref());
    socket.once('close', () => {
      open.delete(socket);
      clearTimeout(deadlines.get(socket));
    });
  });
  server.on('upgrade', (request, stream, head) => {
    clearTimeout(deadlines.get(stream));
    onUpgrade(request, stream, head);
  });
  await once(server.listen({ host, port }), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      for (const socket of open) socket.destroy();
      return new Promise((closed) => server.close(() => closed()));
    },
  };
}
