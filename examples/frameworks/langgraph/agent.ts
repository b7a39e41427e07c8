import { tool } from '@langchain/core/tools';
import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt';
import { ChatOpenAI } from '@langchain/openai';
import { flow } from 'conclave/flow';
import { z } from 'zod';

const search = tool(
  async ({ query }) => (await fetch(`${process.env.SEARCH_URL}?q=${encodeURIComponent(query)}`)).text(),
  {
    name: 'web_search',
    description: 'Searches the web.',
    schema: z.object({ query: z.string() }),
  },
);

const model = new ChatOpenAI({ model: 'gpt-5' }).bindTools([search]);

const graph = new StateGraph(MessagesAnnotation)
  .addNode('model', async ({ messages }) => ({ messages: [await model.invoke(messages)] }))
  .addNode('tools', new ToolNode([search]))
  .addEdge(START, 'model')
  .addConditionalEdges('model', toolsCondition)
  .addEdge('tools', 'model')
  .compile();

// The whole graph is one step. After a crash it begins again, and the gateway gives it the answers that it has paid for.
export default flow('langgraph', (run, question: string) =>
  run.step('graph', async ({ signal }) => {
    const { messages } = await graph.invoke({ messages: [{ role: 'user', content: question }] }, { signal });
    return messages.at(-1)?.text;
  }),
);
