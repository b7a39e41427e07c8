import { flow } from '../../../sdk/flow/flow.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';
import { hostFlows } from '../flows/http/flow-node.ts';

export const echo = flow('echo', (_run, input: unknown) => input, { a2a: true, description: 'Says it again.' });
export const twice = flow(
  'twice',
  async (run) => [await run.approval('First?', { text: 'draft' }), await run.approval('Second?')],
  { a2a: true },
);

/** A node with journals of flows. Each call of `listen` opens a server on loopback, which stands for another node. */
export async function flowsBehindServers() {
  const real = await MemoryCluster.start();
  const node = real.node();
  async function listen(options?: Parameters<MemoryNode['serve']>[0]) {
    const server = await node.serve(options);
    return { server, url: await server.listen({ host: '127.0.0.1', port: 0 }) };
  }
  const audit = async () => (await real.call('GET', '/audit')).entries;
  return { node, real, cluster: hostFlows(node), listen, audit };
}
