import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

/**
 * An HTTP proxy that takes every host name for 127.0.0.1, so a made-up name is reached only through the proxy. `asked` has
 * the method and the host of each request, and `logins` their `Proxy-Authorization`.
 */
export async function startForwardProxy(address = '127.0.0.1') {
  const asked: string[] = [];
  const logins: (string | undefined)[] = [];
  const tunnels: Socket[] = [];
  const server = createServer((incoming, response) => {
    const { method, headers } = incoming;
    const { hostname, port, pathname, search } = new URL(incoming.url ?? '');
    asked.push(`${method} ${hostname}`);
    logins.push(headers['proxy-authorization']);
    const passed = request({ host: '127.0.0.1', port, method, path: pathname + search, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    incoming.pipe(passed.on('error', () => response.destroy()));
  });
  server.on('connect', ({ url = '', headers }, client: Socket) => {
    const [hostname, port] = url.split(':');
    asked.push(`CONNECT ${hostname}`);
    logins.push(headers['proxy-authorization']);
    const target = connect(Number(port), '127.0.0.1', () => {
      client.write('HTTP/1.1 200 OK\r\n\r\n');
      client.pipe(target).pipe(client);
    });
    tunnels.push(
      client.on('error', () => target.destroy()),
      target.on('error', () => client.destroy()),
    );
  });
  await once(server.listen(0, address), 'listening');
  onTestFinished(() => {
    for (const socket of tunnels) socket.destroy();
    server.close().closeAllConnections();
  });
  return { url: `http://${address}:${(server.address() as AddressInfo).port}`, asked, logins };
}
