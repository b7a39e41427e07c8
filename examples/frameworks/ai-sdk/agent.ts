import { openai } from '@ai-sdk/openai';
import { generateText, stepCountIs, tool } from 'ai';
import { flow } from 'conclave/flow';
import { z } from 'zod';

const search = tool({
  description: 'Searches the web.',
  inputSchema: z.object({ query: z.string() }),
  execute: async ({ query }) => (await fetch(`${process.env.SEARCH_URL}?q=${encodeURIComponent(query)}`)).text(),
});

// The whole loop is one step. After a crash it begins again, and the gateway gives it the answers that it has paid for.
export default flow('ai-sdk', (run, prompt: string) =>
  run.step('loop', async ({ signal }) => {
    const { text } = await generateText({
      model: openai('gpt-5'),
      tools: { web_search: search },
      stopWhen: stepCountIs(10),
      prompt,
      abortSignal: signal,
    });
    return text;
  }),
);
