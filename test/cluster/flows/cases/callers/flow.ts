import { AsyncLocalStorage } from 'node:async_hooks';
import { execFile } from 'node:child_process';
import { Agent as HttpAgent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { ChatOpenAI } from '@langchain/openai';
import OpenAI from 'openai';
import * as undici from 'undici';
import { flow, type StepContext } from '../../../../../sdk/flow/flow.ts';

const url = `${process.env['OPENAI_BASE_URL']}/chat/completions`;
const questionOf = (content: string) => ({ model: 'gpt-5', messages: [{ role: 'user' as const, content }] });
const post = (prompt: string, key = process.env['OPENAI_API_KEY']) => ({
  method: 'POST' as const,
  headers: { authorization: `Bearer ${key}` },
  body: JSON.stringify(questionOf(prompt)),
});

// All runs share these. With one connection each, the requests of the later runs wait in a queue.
const openai = new OpenAI();
const langChain = new ChatOpenAI({ model: 'gpt-5', maxConcurrency: 1 });
const pool = new undici.Agent({ connections: 1 });
const retrying = pool.compose(undici.interceptors.retry({ methods: ['POST'], minTimeout: 1 }));
const httpAgent = new HttpAgent({ keepAlive: true, maxSockets: 1 });
/** Works in the asynchronous context of the module, as a queue that runs share may do. */
const outsideSteps = AsyncLocalStorage.snapshot();

function sendByHttp(prompt: string): Promise<string> {
  const { body, ...options } = post(prompt);
  return new Promise((resolve, reject) =>
    request(url, { ...options, agent: httpAgent }, (answer) => resolve(text(answer)))
      .on('error', reject)
      .end(body),
  );
}

async function sendFromChild(prompt: string, { baseURL, apiKey }: StepContext): Promise<string> {
  const program = `(await fetch(process.argv[1], JSON.parse(process.argv[2]))).text().then(console.log)`;
  const given = [`${baseURL}/chat/completions`, JSON.stringify(post(prompt, apiKey))];
  return (await promisify(execFile)(process.execPath, ['-e', program, ...given])).stdout;
}

const callers: Record<string, (prompt: string, step: StepContext) => Promise<unknown>> = {
  openai: (prompt) => openai.chat.completions.create(questionOf(prompt)),
  "LangChain's queue": (prompt) => langChain.invoke(prompt),
  "undici's fetch": async (prompt) => (await undici.fetch(url, post(prompt))).text(),
  'a full pool of undici': async (prompt) => (await undici.fetch(url, { ...post(prompt), dispatcher: pool })).text(),
  'a retry of undici': async (prompt) =>
    (await undici.request(url, { ...post(prompt), dispatcher: retrying })).body.text(),
  'a full pool of node:http': sendByHttp,
  "a child process with the step's key": sendFromChild,
  "a shared queue with the step's key": async (prompt, { apiKey }) =>
    (await outsideSteps(fetch, url, post(prompt, apiKey))).text(),
  'a shared queue': async (prompt) => (await outsideSteps(fetch, url, post(prompt))).text(),
};

const meetings = new Map<string, { count: number } & PromiseWithResolvers<void>>();

/** Resolves when this many steps have come to the place. */
function meet(place: string, count: number): Promise<void> {
  const meeting = meetings.getOrInsert(place, { count: 0, ...Promise.withResolvers<void>() });
  if (++meeting.count === count) meeting.resolve();
  return meeting.promise;
}

/** `together`: the number of runs with this caller. Their steps all work from the first request to the last answer. */
export default flow(
  'callers',
  (run, { caller, prompt, together }: { caller: string; prompt: string; together: number }) =>
    run.step('ask', async (step) => {
      await meet(`before ${caller} ${together}`, together);
      const answer = await callers[caller]?.(prompt, step);
      await meet(`after ${caller} ${together}`, together);
      return JSON.stringify(answer);
    }),
);

const measure = flow('measure', (_run, input: string) => input.length);

/** The input of the call is hashed, and the report of the second step waits behind that. */
flow('early', async (run) => {
  const ask = async (): Promise<number> => (await fetch(url, post('Hello'))).status;
  const first = await run.step('first', ask);
  return [first, ...(await Promise.all([run.call(measure, 'x'.repeat(1_000_000)), run.step('second', ask)]))];
});
