// Runs a folder of flows on a real node, for a test. A mock answers the calls of models.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { findPackageJSON } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'conclave/client';

async function freePort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Starts `conclave dev` with a cluster of its own, and resolves when the code runs. `stop` removes the cluster. */
export async function startNode(folder: string) {
  // A test must not reach your real cluster or your provider of models.
  for (const name of Object.keys(process.env)) if (/^(CONCLAVE|OPENAI)_/.test(name)) delete process.env[name];
  const home = await mkdtemp(join(tmpdir(), 'conclave-'));
  process.env.CONCLAVE_HOME = home;

  const port = String(await freePort());
  const command = join(findPackageJSON('conclave', import.meta.url) ?? '', '..', 'bin', 'conclave.js');
  const dev = spawn(process.execPath, [command, 'dev', folder, '--port', port], { stdio: ['ignore', 'pipe', 2] });
  const ended = once(dev, 'exit');
  async function stop(): Promise<void> {
    dev.kill();
    await ended;
    await rm(home, { recursive: true, force: true });
  }

  let output = '';
  const isRunning = await new Promise<boolean>((resolve) => {
    dev.stdout?.on('data', (text) => {
      output += text;
      if (output.includes('Waiting for saves')) resolve(true);
    });
    dev.once('exit', () => resolve(false));
    setTimeout(resolve, 120_000, false).unref();
  });
  if (!isRunning) {
    await stop();
    throw new Error(`${folder} does not run:\n${output}`);
  }
  return { conclave: await connect({ nodes: `http://127.0.0.1:${port}` }), stop };
}
