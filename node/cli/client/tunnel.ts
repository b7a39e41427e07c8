import { once } from 'node:events';
import { type AddressInfo, createServer, isIP, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { connect, type TLSSocket } from 'node:tls';
import { connectionOptions, whyUntrusted } from '../local-cluster/trust.ts';

const connectWithinMs = 2_000;

/** Connects to an https address, and sends nothing. Throws `CertificateRefused`, or the error of the connection. */
export async function connectTrusted(address: string): Promise<TLSSocket> {
  const { hostname, port, origin } = new URL(address);
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const name = isIP(host) === 0 ? { servername: host } : {};
  const socket = connect({ host, port: Number(port || 443), ...name, ...connectionOptions() }).setNoDelay();
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(connectWithinMs) });
    const refusal = whyUntrusted(socket, origin);
    if (refusal !== undefined) throw refusal;
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/**
 * Listens on loopback, and passes each connection over TLS to a node whose certificate this process accepts: the one that
 * answered last, else the next. The tunnel adds no token, so other users of the machine gain nothing by it.
 */
export async function openTunnel(addresses: readonly string[]): Promise<Disposable & { origin: string }> {
  const clients = new Set<Socket>();
  let inTurn = addresses;
  const forward = async (client: Socket): Promise<void> => {
    for (const address of inTurn) {
      const node = await connectTrusted(address).catch(() => undefined);
      if (node === undefined) continue;
      inTurn = [address, ...addresses.filter((other) => other !== address)];
      return pipeline(client, node, client).finally(() => node.destroy());
    }
  };
  const server = createServer({ noDelay: true }, (client) => {
    clients.add(client.on('error', () => {}));
    void forward(client)
      .catch(() => {})
      .finally(() => clients.delete(client.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]() {
      server.close();
      for (const client of clients) client.destroy();
    },
  };
}
