import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer, connect as dial, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type MockProvider, startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { connect } from '../../../node/cli/library/connect.ts';
import type { OutputJson } from '../../../node/http/json/answers.ts';
import { python, withPackage } from '../../features/flows/python/python-cluster.ts';
import { anyText, cut, cutSizes, lineOf } from '../../unicode.ts';
import { Testbed } from '../harness/testbed.ts';

const seeded = { seed: 99, numRuns: 6 };
const types = python === undefined ? ['echo'] : ['echo', 'python-echo'];
const proxies: Server[] = [];
let testbed: Testbed;
let provider: MockProvider;
/** The node's API behind a proxy. */
let admin: string;

/** Returns the address of a proxy on loopback that cuts the bytes of both directions within each character. */
async function chopping(url: string): Promise<string> {
  async function* chop(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      for (const [part] of chunk.toString('latin1').matchAll(/[^\xc0-\xff]*[\xc0-\xff]?/g))
        yield nextTurn(Buffer.from(part, 'latin1'));
    }
  }
  const pass = (from: Socket, to: Socket): void => void pipeline(from, chop, to).catch(() => {});
  const target = new URL(url);
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = dial({ host: target.hostname, port: Number(target.port), noDelay: true });
    pass(client, server);
    pass(server, client);
  });
  proxies.push(proxy);
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return url.replace(target.host, `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
}

async function succeed(...words: string[]): Promise<string> {
  const { code, out, err } = await testbed.conclave(...words);
  expect(code, err).toBe(0);
  return out;
}

beforeAll(async () => {
  provider = await startMockProvider({ answer: ({ prompt }) => prompt });
  testbed = await Testbed.open('processes', { programs: python ? { interpreters: [`python3=${python}`] } : {} });
  await testbed.up(1);
  await succeed('provider', 'set', 'mock', '--url', await chopping(provider.url));
  for (const type of types) await succeed('deploy', join(import.meta.dirname, 'cases', type), '--count', '1');
  admin = await chopping(testbed.nodes[0]?.admin ?? '');
});

afterAll(async () => {
  await testbed?.close();
  await provider?.close();
  for (const proxy of proxies) proxy.close();
});

async function readByPython(type: string, id: string): Promise<unknown> {
  const program = `import conclave, json; run = conclave.connect().run("${type}", "${id}"); print(json.dumps([list(run.text()), run.result()]))`;
  const env = { ...withPackage, LC_ALL: 'C', CONCLAVE_ADMIN: admin, CONCLAVE_TOKEN: testbed.token };
  const [pieces, result] = JSON.parse((await promisify(execFile)(python ?? '', ['-c', program], { env })).stdout);
  return [pieces.join(''), result];
}

test.for(types)('any text, cut anywhere, arrives as it was sent on every path of a run of %s', async (type) => {
  const client = await connect({ nodes: [admin], token: testbed.token });
  const cases = await fc.sample(fc.tuple(anyText, cutSizes), seeded);
  const [last] = await Promise.all(
    cases.map(async ([given, sizes]) => {
      // The first piece is passed on at once, so it ends within a character.
      const [text, line] = [`😀${given}`, lineOf(given)];
      const run = await client.start(type, { pieces: cut(text, [1, ...sizes]), line });
      const reading = Array.fromAsync(run.text());
      await run.send('text', text);
      const pieces: string[] = [];
      for await (const event of run.events()) {
        if (event.type === 'piece') pieces.push(event.text);
        if (event.type !== 'opened' || event.approval === null) continue;
        const { approvals } = await client.approvals({ flow: type, run: run.id });
        expect(approvals).toMatchObject([{ question: line, details: { text } }]);
        await client.approve(event.approval, { comment: line });
      }
      const result = { text, answer: text, failure: line, comment: line };
      expect([(await reading).join(''), await run.result()]).toEqual([text, result]);
      // A reader encodes each piece by itself when it prints it.
      expect(pieces.map((piece) => piece.toWellFormed()).join('')).toBe(text.toWellFormed());
      if (python !== undefined) expect(await readByPython(type, run.id)).toEqual([text, result]);
      return { id: run.id, result };
    }),
  );
  const shown = await succeed(
    'runs',
    type,
    last?.id ?? '',
    '--follow',
    '--json',
    '--admin',
    admin,
    '--token',
    testbed.token,
  );
  expect(JSON.parse(shown.trimEnd().split('\n').at(-1) ?? '').result).toEqual(last?.result);
});

test.for(types)('a line that a step of %s prints a byte at a time reaches the log whole', async (type) => {
  const client = await connect({ nodes: [admin], token: testbed.token });
  const [line = ''] = (await fc.sample(anyText, { ...seeded, seed: 100 })).map(lineOf);
  await (await client.start(type, { pieces: [], line })).send('text', 'a');
  const printed = async () => ((await testbed.call(admin, `/agents/${type}-1/output`)).body as OutputJson).lines;
  await expect.poll(printed).toContainEqual(expect.objectContaining({ text: line }));
});
