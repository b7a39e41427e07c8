import { Agent, Runner, tool } from '@openai/agents';
import { flow } from 'conclave/flow';
import { z } from 'zod';

const search = tool({
  name: 'web_search',
  description: 'Searches the web.',
  parameters: z.object({ query: z.string() }),
  execute: async ({ query }) => (await fetch(`${process.env.SEARCH_URL}?q=${encodeURIComponent(query)}`)).text(),
});

const researcher = new Agent({ name: 'Researcher', instructions: 'Find facts.', model: 'gpt-5', tools: [search] });
// The library would send its traces to OpenAI, with a key that is good only for the node's gateway.
const runner = new Runner({ tracingDisabled: true });

// The whole loop is one step. After a crash it begins again, and the gateway gives it the answers that it has paid for.
export default flow('openai-agents', (run, question: string) =>
  run.step('loop', async ({ signal }) => (await runner.run(researcher, question, { signal })).finalOutput),
);
