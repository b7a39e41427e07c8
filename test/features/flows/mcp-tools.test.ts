import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { createMcpHandler, McpServer } from '@modelcontextprotocol/server';
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import { hostFlows } from './http/flow-node.ts';

/** A server with one tool that reads and one that changes something. Returns its address. */
async function startShop(calls: string[]): Promise<string> {
  const handler = createMcpHandler(() => {
    const shop = new McpServer({ name: 'shop', version: '1' });
    for (const name of ['stock', 'order']) {
      const about = { inputSchema: z.object({ item: z.string() }), annotations: { readOnlyHint: name === 'stock' } };
      shop.registerTool(name, about, ({ item }) => {
        calls.push(name);
        return { content: [{ type: 'text', text: `${name} of ${item}` }] };
      });
    }
    return shop;
  });
  const server = createServer(async (request, response) => {
    const init = { method: 'POST', headers: request.headers as Record<string, string>, body: await text(request) };
    const answer = await handler.fetch(new Request('http://127.0.0.1/', init));
    response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

test('the example offers the tools of a server to the model, asks before a change, and repeats no call after a crash', async () => {
  const calls: string[] = [];
  const provider = await startMockProvider({
    answer: ({ tools, toolResults }) => {
      const tool = tools[toolResults.length];
      return tool === undefined ? toolResults.join(', ') : { tool: tool.name, arguments: { item: 'tea' } };
    },
  });
  onTestFinished(() => provider.close());
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('OPENAI_BASE_URL', provider.url)
    .stubEnv('OPENAI_API_KEY', 'none')
    .stubEnv('MCP_URL', await startShop(calls));
  const cluster = hostFlows((await MemoryCluster.start()).node());
  cluster.deploy('mcp-tools', [(await import('../../../examples/mcp-tools/flow.ts')).default]);
  const { service } = cluster;
  const { run } = await service.start('mcp-tools', '"Order tea if there is any."', { by: 'test' });
  const approval = await vi.waitUntil(async () => (await service.approvals(1)).items[0], 60_000);
  expect(approval.question).toBe('Call the tool order?');
  expect(calls).toEqual(['stock']);
  cluster.crash(run.agent);
  await service.answer(approval.id, { approved: true, by: 'test' });
  const result = await vi.waitUntil(async () => (await service.detail({ ...run, run: run.id })).result, 60_000);
  expect(result).toBe('"stock of tea, order of tea"');
  expect(calls).toEqual(['stock', 'order']);
  expect(provider.calls).toHaveLength(3);
});
