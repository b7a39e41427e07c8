import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

/** An HTTP proxy that wants a password, and opens tunnels only to ports of the address on which it listens. */
export async function startProxy(login: string, address = '127.0.0.1') {
  const [targets, seen, sockets] = [[] as string[], [] as Buffer[], new Set<Socket>()];
  let isCut = false;
  const server = createServer().on('connect', ({ url = '', headers }, client: Socket) => {
    targets.push(url);
    sockets.add(client.on('error', () => {}));
    if (isCut) return;
    if (headers['proxy-authorization'] !== `Basic ${btoa(login)}`) return void client.end('HTTP/1.1 407 No\r\n\r\n');
    if (!url.startsWith(`${address}:`)) return void client.end('HTTP/1.1 403 No\r\n\r\n');
    const target = connect(Number(url.split(':')[1]), address, () => {
      if (isCut) return;
      client.write('HTTP/1.1 200 OK\r\n\r\n');
      client.pipe(target).pipe(client);
      target.on('data', (bytes: Buffer) => seen.push(bytes));
    });
    sockets.add(target.on('error', () => isCut || client.destroy()));
  });
  await once(server.listen(0, address), 'listening');
  const reset = (): void => {
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  onTestFinished(() => {
    reset();
    server.close();
  });
  return {
    host: `${address}:${(server.address() as AddressInfo).port}`,
    targets,
    /** All bytes that the targets have sent. */
    seen,
    /** Passes nothing on and closes nothing, like a cable that is pulled. */
    cut(): void {
      isCut = true;
      for (const socket of sockets) socket.unpipe().pause();
    },
    heal(): void {
      isCut = false;
      reset();
    },
  };
}
