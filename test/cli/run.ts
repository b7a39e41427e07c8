import { mkdtemp, rm } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import type { FastifyInstance } from 'fastify';
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import { runCommandLine } from '../../node/cli/program.ts';
import { FakeNode, makeToken, type ServeOptions } from '../http/fake-node.ts';

/** A console that records its output. */
export class Printed extends Writable {
  text = '';

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.text += chunk.toString('utf8');
    done();
  }

  get lines(): string[] {
    return this.text.trimEnd().split('\n');
  }
}

export interface Served {
  node: FakeNode;
  server: FastifyInstance;
  url: string;
}

/** The real HTTP server on a port of its own, in front of a fake node. */
export async function serve(changes: ServeOptions = {}): Promise<Served> {
  const node = new FakeNode();
  const server = await node.serve(changes);
  await server.listen({ host: '127.0.0.1', port: 0 });
  return { node, server, url: `http://127.0.0.1:${(server.server.address() as AddressInfo).port}` };
}

/** Runs a command line against the nodes at these addresses. */
export async function run(urls: readonly string[], ...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  const token = await makeToken();
  const code = await runCommandLine([...argv, '--admin', urls.join(','), '--token', token], console);
  return { code, out: console.out.text, err: console.err.text, json: () => JSON.parse(console.out.text) as unknown };
}

/** What the tests of a file share: nodes for each test, one directory, and the command line. */
export interface Here extends Served {
  directory: string;
  conclave(...argv: string[]): ReturnType<typeof run>;
}

/** Creates these, and removes them, for the file that calls it. */
export function atNode(): Here {
  const here = { conclave: (...argv: string[]) => run([here.url], ...argv) } as Here;
  beforeAll(async () => {
    here.directory = await mkdtemp(join(tmpdir(), 'conclave-cli-'));
  });
  afterAll(() => rm(here.directory, { recursive: true }));
  beforeEach(async () => void Object.assign(here, await serve()));
  afterEach(() => here.server.close());
  return here;
}
