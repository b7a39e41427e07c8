import { onTestFinished } from 'vitest';
import { flow } from '../../../sdk/flow/flow.ts';
import { FakeNode, makeToken } from '../../http/fake-node.ts';
import { hostFlows } from '../flows/http/flow-node.ts';

export const tokenWith = (role: string, claims: object = {}): Promise<string> =>
  makeToken({ audience: 'conclave', claims: { role, ...claims } });

export const echo = flow('echo', (_run, input: unknown) => input, { a2a: true, description: 'Says it again.' });
export const twice = flow(
  'twice',
  async (run) => [await run.approval('First?', { text: 'draft' }), await run.approval('Second?')],
  { a2a: true },
);

/** Journals of flows behind a fake node. Each call of `listen` opens a server on loopback, which stands for a node. */
export function flowsBehindServers() {
  const node = new FakeNode();
  const cluster = hostFlows(node);
  async function listen(options?: Parameters<FakeNode['serve']>[0]) {
    const server = await node.serve(options);
    onTestFinished(() => server.close());
    return { server, url: await server.listen({ host: '127.0.0.1', port: 0 }) };
  }
  return { node, cluster, listen };
}
