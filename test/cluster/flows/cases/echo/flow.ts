import OpenAI from 'openai';
import { flow } from '../../../../../sdk/flow/flow.ts';

const model = new OpenAI();
const mirror = flow('mirror', (run, pieces: string[]) =>
  run.stream('text', async function* () {
    for (const piece of pieces) yield await new Promise<string>((resolve) => setImmediate(resolve, piece));
  }),
);

/** Passes a text along every path of a run. `line` is printed a byte at a time. */
export default flow('echo', async (run, { pieces, line }: { pieces: string[]; line: string }) => {
  const text = await run.call(mirror, pieces);
  const event = await run.event<string>('text');
  const answer = await run.step('model', async () => {
    for (const byte of Buffer.from(`${line}\n`)) process.stdout.write(Buffer.of(byte));
    const parts = await model.chat.completions.create({
      model: 'gpt-5',
      messages: [{ role: 'user', content: event }],
      stream: true,
    });
    return (await Array.fromAsync(parts)).map((part) => part.choices[0]?.delta.content ?? '').join('');
  });
  const fail = (): Promise<string> => Promise.reject(new Error(line));
  const failure = await run.step(line, fail, { retries: 0 }).catch((error: Error) => error.message);
  const { comment } = await run.approval(line, { text });
  return { text, answer, failure, comment };
});
