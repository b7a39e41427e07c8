import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AwsClient } from 'aws4fetch';
import { expect, vi } from 'vitest';
import { credentials } from '../../features/backup/s3-server.ts';
import { freePorts } from '../../ports.ts';

/** Starts SeaweedFS on loopback as an S3 store with the bucket `backups`, which demands `credentials`. */
export async function startWeed(directory: string): Promise<{ endpoint: string; stop(): Promise<void> }> {
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = credentials;
  const config = join(directory, 's3.json');
  const identity = {
    name: 'test',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  await writeFile(config, JSON.stringify({ identities: [identity] }));
  const first = await freePorts(8);
  const ports = ['s3', 'master', 'volume', 'filer'].flatMap((part, at) => [
    `-${part}.port=${first + 2 * at}`,
    `-${part}.port.grpc=${first + 2 * at + 1}`,
  ]);
  const sizes = ['-master.volumeSizeLimitMB=64', '-volume.max=40', '-volume.minFreeSpace=0'];
  const options = ['-ip=127.0.0.1', `-dir=${directory}`, '-master.telemetry=false', '-s3.port.iceberg=0', ...sizes];
  const weed = spawn('weed', ['server', '-s3', `-s3.config=${config}`, ...options, ...ports], {
    stdio: 'ignore',
    cwd: directory,
  });
  const ended = once(weed, 'exit');
  const stop = async (): Promise<void> => {
    weed.kill('SIGKILL');
    await ended;
  };
  const endpoint = `http://127.0.0.1:${first}`;
  const client = new AwsClient({ accessKeyId: accessKey, secretAccessKey: secretKey, service: 's3', retries: 0 });
  const makeBucket = async () => (await client.fetch(`${endpoint}/backups`, { method: 'PUT' })).status;
  try {
    await vi.waitFor(async () => expect(await makeBucket()).toBe(200), { timeout: 120_000, interval: 500 });
  } catch (error) {
    await stop();
    throw error;
  }
  return { endpoint, stop };
}
