import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { flow, type Run } from 'conclave/flow';
import OpenAI from 'openai';

const model = new OpenAI(); // address and key come from the node
const turnsMax = 20;

/** A connection belongs to one step, because the next step may run on another node. */
async function withServer<T>(work: (client: Client) => Promise<T>): Promise<T> {
  const { MCP_URL: url, MCP_TOKEN: token } = process.env;
  if (url === undefined)
    throw Object.assign(new Error('Run "conclave secret put MCP_URL --type mcp-tools", and retry the run.'), {
      retry: false,
    });
  const client = new Client({ name: 'mcp-tools', version: '1' }, { versionNegotiation: { mode: 'auto' } });
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers } }));
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

async function listTools(signal: AbortSignal) {
  const { tools } = await withServer((client) => client.listTools(undefined, { signal }));
  return tools.map(({ name, description = '', inputSchema, annotations }) => ({
    offer: { type: 'function' as const, function: { name, description, parameters: inputSchema } },
    onlyReads: annotations?.readOnlyHint === true,
  }));
}

/** Returns what the model is told, also of a failure. */
async function useTool(run: Run, name: string, json: string, onlyReads: boolean): Promise<string> {
  if (!onlyReads) {
    const { approved } = await run.approval(`Call the tool ${name}?`, { arguments: json, timeout: '1 day' });
    if (!approved) return 'The call was not approved.';
  }
  const call = async (signal: AbortSignal): Promise<string> => {
    const { content } = await withServer((client) =>
      client.callTool({ name, arguments: JSON.parse(json) }, { signal }),
    );
    return content.map((part) => (part.type === 'text' ? part.text : `[${part.type}]`)).join('\n');
  };
  // MCP has no idempotency key, so a call that changes something is not tried again after an error.
  return run
    .step(name, ({ signal }) => call(signal), { retries: onlyReads ? 3 : 0 })
    .catch((error: Error) => `The call has failed: ${error.message}`);
}

export default flow(
  'mcp-tools',
  async (run, question: string) => {
    // A step keeps the list, so a replay offers the same tools even if the server has others by then.
    const listed = await run.step('list tools', ({ signal }) => listTools(signal));
    const tools = listed.map(({ offer }) => offer);
    const messages: OpenAI.ChatCompletionMessageParam[] = [{ role: 'user', content: question }];
    for (let turn = 0; turn < turnsMax; turn++) {
      const { choices } = await run.step('model', ({ signal }) =>
        model.chat.completions.create({ model: 'gpt-5', messages, tools }, { signal }),
      );
      const message = choices[0]?.message;
      if (!message?.tool_calls?.length) return message?.content ?? '';
      messages.push(message);
      for (const call of message.tool_calls) {
        const wanted = call.type === 'function' ? call.function : undefined;
        const tool = listed.find(({ offer }) => offer.function.name === wanted?.name);
        const content =
          wanted && tool ? await useTool(run, wanted.name, wanted.arguments, tool.onlyReads) : 'There is no such tool.';
        messages.push({ role: 'tool', tool_call_id: call.id, content });
      }
    }
    throw new Error(`The model has no answer after ${turnsMax} turns.`);
  },
  { description: 'Answers a question with the tools of an MCP server.', a2a: true },
);
