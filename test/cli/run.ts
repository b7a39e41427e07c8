import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { afterAll, beforeAll, beforeEach } from 'vitest';
import { runCommandLine } from '../../node/cli/program.ts';
import { type ClusterOptions, MemoryCluster } from '../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../fixtures/memory-node.ts';
import { makeToken } from '../fixtures/tokens.ts';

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

/** Runs a command line against the nodes at these addresses. */
export async function run(urls: readonly string[], ...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  const token = await makeToken();
  const code = await runCommandLine([...argv, '--admin', urls.join(','), '--token', token], console);
  return { code, out: console.out.text, err: console.err.text, json: () => JSON.parse(console.out.text) as unknown };
}

/** What the tests of a file share: a cluster for each test with its `node-1`, one directory, and the command line. */
export interface Here {
  cluster: MemoryCluster;
  node: MemoryNode;
  url: string;
  directory: string;
  conclave(...argv: string[]): ReturnType<typeof run>;
}

/** Creates these, and removes them, for the file or the `describe` that calls it. */
export function atNode(options: ClusterOptions = {}): Here {
  const here = { conclave: (...argv: string[]) => run([here.url], ...argv) } as Here;
  beforeAll(async () => {
    here.directory = await mkdtemp(join(tmpdir(), 'conclave-cli-'));
  });
  afterAll(() => rm(here.directory, { recursive: true }));
  beforeEach(async () => {
    here.cluster = await MemoryCluster.start(options);
    here.node = here.cluster.node();
    here.url = here.node.url;
    // Loading them must not count against a command's time limit.
    await here.node.api.routes();
  });
  return here;
}
