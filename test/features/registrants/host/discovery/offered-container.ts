import type { Engine } from '../../../../../docker/engine.ts';

/** A program for `remote` agents that count their tasks. With a secret it refuses calls that are not signed. */
const counting = `
const { AGENT_PORT = 8001, CONCLAVE_AGENT_SECRET: secret } = process.env;
const counts = new Map();
require('node:http').createServer(async (request, response) => {
  if (request.url === '/health') return response.end(process.argv[1]);
  const body = await require('node:stream/consumers').text(request);
  const signed = request.method + ' ' + request.url + '\\n' + body;
  const wanted = secret && require('node:crypto').createHmac('sha256', secret).update(signed).digest('hex');
  if (request.headers['conclave-signature'] !== wanted) return response.writeHead(401).end();
  if (body === '') return response.end();
  const { id, method, params } = JSON.parse(body);
  if (method === 'init' || method === 'restore') counts.set(request.url, params.state ?? 0);
  if (method === 'handle') counts.set(request.url, counts.get(request.url) + 1);
  const state = counts.get(request.url);
  const results = { describe: { protocol: 1, state: 'json' }, handle: { result: state, state } };
  response.end(JSON.stringify({ jsonrpc: '2.0', id, result: results[method] ?? { state } }) + '\\n');
}).listen(AGENT_PORT);
`;

export interface OfferedContainer {
  image: string;
  network: string;
  name: string;
  labels?: Record<string, string>;
  variables?: string[];
  /** Its answer to `/health`. */
  health?: object;
}

/** Creates a container that runs agents, without starting it. */
export function createOffered(engine: Engine, container: OfferedContainer) {
  const { image, network, name, variables = [], health = { capabilities: ['counting'] } } = container;
  return engine.createContainer({
    name,
    Image: image,
    Entrypoint: ['/usr/local/bin/node', '-e', counting, JSON.stringify(health)],
    Env: variables,
    Labels: container.labels ?? { 'autogen.agent.capable': 'true' },
    HostConfig: { NetworkMode: network, Memory: 256 * 1024 * 1024 },
  });
}
