import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { createContainerRunner } from '../../../node/host/containers/container-runner.ts';
import { RunnerStage } from '../runner-stage.ts';

test('a container that cannot be removed is reported, and does not block the removal of others', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'containers-'));
  await writeFile(join(directory, 'nodes'), 'earlier\n');
  const socketPath = join(directory, 'engine.sock');
  const left = new Set(['stuck', 'b', 'c']);
  let isStuck = true;
  const engine = createServer(({ method, url = '' }, answer) => {
    if (method === 'GET') return answer.end(JSON.stringify([...left].map((id) => ({ Id: id, Labels: {} }))));
    const id = /containers\/(\w+)/.exec(url)?.[1] ?? '';
    if (id === 'stuck' && isStuck) return answer.writeHead(500).end('{"message":"device or resource busy"}');
    left.delete(id);
    return answer.writeHead(204).end();
  });
  engine.listen(socketPath);
  await once(engine, 'listening');
  const troubles: string[] = [];
  const trouble = (reason: string) => void troubles.push(reason);
  const init = { directory, node: 'n1', socketPath, images: [], trouble, limits: { tidyIntervalMs: 50 } };
  const { runner } = new RunnerStage((onReport) => createContainerRunner({ ...init, onReport }));
  const names = () => readFile(join(directory, 'nodes'), 'utf8');
  try {
    await vi.waitFor(() => expect(troubles).toEqual([expect.stringMatching(/device or resource busy/)]), 60_000);
    expect([...left]).toEqual(['stuck']);
    expect(await names()).toMatch(/^n1\nearlier\n/);
    isStuck = false;
    await vi.waitFor(async () => expect(await names()).not.toContain('earlier'), { timeout: 60_000 });
    expect([...left]).toEqual([]);
  } finally {
    await runner.stopAll();
    engine.close();
    await rm(directory, { recursive: true, force: true });
  }
});

test('no container is removed before the cluster has admitted the node', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'containers-'));
  const socketPath = join(directory, 'engine.sock');
  const asking: string[] = [];
  const engine = createServer(({ url = '' }, answer) => {
    asking.push(/conclave\.node=(\w+)/.exec(decodeURIComponent(url))?.[1] ?? url);
    answer.end('[]');
  });
  engine.listen(socketPath);
  await once(engine, 'listening');
  const admission = Promise.withResolvers<void>();
  const create = (node: string, admitted?: Promise<void>) => {
    const init = { directory: join(directory, node), node, socketPath, images: [], ...(admitted && { admitted }) };
    return new RunnerStage((onReport) => createContainerRunner({ ...init, onReport, limits: { tidyIntervalMs: 20 } }));
  };
  const stages = [create('copy', admission.promise), create('member')];
  try {
    await vi.waitFor(() => expect(asking.length).toBeGreaterThan(3), { timeout: 60_000 });
    expect(asking).not.toContain('copy');
    admission.resolve();
    await vi.waitFor(() => expect(asking).toContain('copy'), { timeout: 60_000 });
  } finally {
    for (const { runner } of stages) await runner.stopAll();
    engine.close();
    await rm(directory, { recursive: true, force: true });
  }
});
