import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tar from 'tar-stream';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { connectEngine, type Engine, readProgress } from '../../../docker/engine.ts';
import type { ContainerSpec } from '../../../node/agents/model/agent-type.ts';
import { type ContainerLimits, createContainerRunner } from '../../../node/host/containers/container-runner.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { processCounter } from '../process-agents.ts';
import { bytes, RunnerStage } from '../runner-stage.ts';
import { containerOf, engineSocket, nodeImage } from './container-image.ts';

const node = `node-of-test-${process.pid}`;
const absent = 'conclave-no-such-image:1';
const withVolume = 'conclave-test-volume:1';
const isStart = ({ kind }: { kind: string }): boolean => kind === 'started';
const quick: Partial<ContainerLimits> = { removeTriesMax: 2, removePauseMs: 10, tidyIntervalMs: 200 };

/** A proxy between a runner and the engine, which can be stopped. */
class Door {
  readonly path: string;
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;

  constructor(path: string) {
    this.path = path;
  }

  async open(): Promise<void> {
    this.#server = createServer({ allowHalfOpen: true }, (inside) => {
      const outside = connect({ path: engineSocket, allowHalfOpen: true });
      for (const [from, to] of [
        [inside, outside],
        [outside, inside],
      ] as const) {
        this.#sockets.add(from);
        from.on('error', () => {}).pipe(to);
        from.once('close', () => to.destroy());
      }
    });
    this.#server.listen(this.path);
    await once(this.#server, 'listening');
  }

  async close(): Promise<void> {
    if (this.#server === undefined) return;
    const closed = new Promise((resolve) => this.#server?.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
    this.#server = undefined;
  }
}

describeWithDocker('an agent as a container', () => {
  let docker: Engine;
  let image: string;
  let directory: string;
  let door: Door;
  const stages: RunnerStage[] = [];
  const troubles: string[] = [];

  const create = (limits: Partial<ContainerLimits> = {}, called = node, more: object = {}): RunnerStage => {
    const images = [image, absent, withVolume];
    const trouble = (reason: string) => void troubles.push(reason);
    const about = { directory, node: called, socketPath: door.path, images, trouble, ...more };
    const init = { ...about, limits: { ...quick, ...limits } };
    const stage = new RunnerStage((onReport, log) => createContainerRunner({ ...init, onReport, log }));
    stages.push(stage);
    return stage;
  };
  const begin = (stage: RunnerStage, agent: string, spec: Partial<ContainerSpec> = {}, epoch = 1): void => {
    const container = { ...containerOf(image, processCounter), ...spec };
    stage.runner.start({ agent, agentType: 'counter', epoch, source: '', container, state: undefined });
  };
  const start = (stage: RunnerStage, agent: string, spec: Partial<ContainerSpec> = {}) => {
    begin(stage, agent, spec);
    return stage.first('started', (one) => one.agent === agent);
  };
  const left = async (): Promise<string[]> => {
    const filters = { label: ['conclave.agent', `conclave.node=${node}`] };
    return (await docker.listContainers({ all: true, filters })).map(({ Id: id }) => id);
  };
  const noneLeft = () => vi.waitFor(async () => expect(await left()).toEqual([]), { timeout: 60_000 });

  beforeAll(async () => {
    docker = await connectEngine();
    image = await nodeImage();
    const pack = tar.pack();
    pack.entry({ name: 'Dockerfile' }, `FROM ${image}\nVOLUME /data\n`);
    pack.finalize();
    await readProgress(
      await docker.buildImage(pack as unknown as NodeJS.ReadableStream, { t: withVolume, forcerm: true }),
    );
  });

  afterAll(async () => {
    await docker.getImage(withVolume).remove({ force: true });
  });

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'containers-'));
    door = new Door(join(directory, 'engine.sock'));
    await door.open();
    troubles.length = 0;
  });

  afterEach(async () => {
    for (const stage of stages.splice(0)) await stage.runner.stopAll();
    await door.close();
    for (const id of await left()) await docker.getContainer(id).remove({ force: true });
    await rm(directory, { recursive: true, force: true });
  });

  describe('an agent in a container has nothing of its host', () => {
    let stage: RunnerStage;
    let runs = 0;
    const inside = async (code: string): Promise<unknown> => {
      const { ok, value } = await stage.run('a', `t${++runs}`, { run: code });
      return ok ? value : (value as { reason: string }).reason;
    };
    beforeEach(async () => {
      stage = create();
      await start(stage, 'a', { pids: 20, cpus: 0.5, memoryMb: 100 });
    });

    test('the container has no privileges', async () => {
      const status = String(await inside(`require('node:fs').readFileSync('/proc/self/status', 'utf8')`));
      expect(status).toMatch(/^Uid:\s+65534\s+65534\s+65534\s+65534$/m);
      expect(status).toMatch(/^Gid:\s+65534\s/m);
      for (const set of ['Inh', 'Prm', 'Eff', 'Bnd', 'Amb'])
        expect(status).toMatch(new RegExp(`^Cap${set}:\\s+0+$`, 'm'));
      expect(status).toMatch(/^NoNewPrivs:\s+1$/m);
      expect(status).toMatch(/^Seccomp:\s+2$/m);
    });

    test('the container has no network', async () => {
      expect(await inside(`Object.keys(require('node:os').networkInterfaces())`)).toEqual(['lo']);
    });

    test('the container has no files, except a little scratch space that is deleted with it', async () => {
      expect(await inside(`require('node:fs').writeFileSync('/etc/passwd', 'x')`)).toMatch(/EROFS/);
      const fill = `(() => { const fs = require('node:fs'); let mb = 0;
        try { for (; mb < 64; mb++) fs.appendFileSync('/tmp/x', Buffer.alloc(1048576)); } catch (error) { return [mb, error.code]; } })()`;
      expect(await inside(fill)).toEqual([16, 'ENOSPC']);
      const mounts = String(await inside(`require('node:fs').readFileSync('/proc/mounts', 'utf8')`));
      const disks = mounts.split('\n').filter((line) => /^\/dev\/(?!pts|shm)/.test(line));
      // The four files of the engine itself: names and addresses, and the first process.
      expect(
        disks
          .map((line) => line.split(' ')[1])
          .filter((path) => !/^\/etc\/(hosts|hostname|resolv\.conf)$|^\/sbin\/docker-init$/.test(path ?? '')),
      ).toEqual([]);
    });

    test('the container keeps no ended child processes', async () => {
      await start(stage, 'b', { pids: 64 });
      const orphan = `require('node:child_process').spawn(process.execPath, ['-e', '0'], { detached: true, stdio: 'ignore' }).unref()`;
      const run = `new Promise((resolve) => {
        const others = () => require('node:fs').readdirSync('/proc').filter((name) => name > 1 && name != process.pid);
        const look = () => (others().length === 0 ? resolve('alone') : setTimeout(look, 20));
        const { spawn } = require('node:child_process');
        spawn(process.execPath, ['-e', ${JSON.stringify(orphan)}], { stdio: 'ignore' }).once('exit', look);
      })`;
      expect(await stage.run('b', 'orphan', { run })).toMatchObject({ value: 'alone' });
    });

    test('the container has no environment', async () => {
      process.env['NODE_SECRET_OF_TEST'] = 'hush';
      try {
        const names = (await inside(`Object.keys(process.env).sort()`)) as string[];
        expect(names).toEqual(['HOME', 'HOSTNAME', 'PATH', 'TMPDIR']);
      } finally {
        delete process.env['NODE_SECRET_OF_TEST'];
      }
    });

    test('the container has only its share of resources, as the engine reports it', async () => {
      const [id = ''] = await left();
      const { HostConfig: host } = await docker.getContainer(id).inspect();
      expect(host).toMatchObject({ PidsLimit: 21, CpuQuota: 50_000, Memory: 104_857_600, MemorySwap: 104_857_600 });
      const many = `new Promise((resolve) => { const { spawn } = require('node:child_process'); let n = 0;
        const next = () => spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'ignore' })
          .once('error', (error) => resolve(error.code)).once('exit', () => resolve('ended')).once('spawn', () => ++n < 20 ? next() : resolve('many'));
        next(); })`;
      expect(await inside(many)).toMatch(/EAGAIN|ended/);
    });
  });

  describe('a container that cannot run reports the cause', () => {
    test('an image that the operator does not allow is reported', async () => {
      const stage = create();
      begin(stage, 'a', { image: 'other:1' });
      expect((await stage.failure('a')).reason).toMatch(/this node does not run the image other:1/);
    });

    test('a missing image is reported', async () => {
      const stage = create();
      begin(stage, 'a', { image: absent });
      expect((await stage.failure('a')).reason).toMatch(
        /image conclave-no-such-image:1 is not on this machine: bring it/,
      );
      await noneLeft();
    });

    test('an image with volumes is reported', async () => {
      const stage = create();
      begin(stage, 'a', { image: withVolume });
      expect((await stage.failure('a')).reason).toMatch(/wants to keep files \(\/data\)/);
    });

    test('a missing command in the image is reported', async () => {
      const stage = create();
      begin(stage, 'a', { command: ['/no/such/program'] });
      expect((await stage.failure('a')).reason).toMatch(/code 127: .*No such file/s);
      await noneLeft();
    });

    test('a program that does not answer is reported', async () => {
      const stage = create();
      begin(stage, 'a', { command: ['/usr/local/bin/node', '-e', 'console.log("hello")'] });
      expect((await stage.failure('a')).reason).toMatch(/unexpected message: hello/);
      await noneLeft();
    });

    test('a program that ends is reported with its last output', async () => {
      const stage = create();
      begin(stage, 'a', { command: ['/usr/local/bin/node', '-e', 'console.error("no desk"); process.exit(4)'] });
      expect((await stage.failure('a')).reason).toBe('its container ended with code 4: no desk');
      await noneLeft();
    });
  });

  test('a task in a container reports progress and learns of its cancellation', async () => {
    const stage = create();
    await start(stage, 'a');
    stage.runner.run('a', 1, 't', bytes({ untilCancelled: true, tell: [1, { done: 0.5 }] }));
    await stage.first('progress', ({ value }) => value !== 1);
    stage.runner.cancel('a', 1, 't');
    expect(await stage.first('ran')).toMatchObject({ ok: false, value: { reason: 'given up: t' } });
    expect(stage.happened.flatMap((one) => (one.kind === 'progress' ? [one.value] : []))).toEqual([1, { done: 0.5 }]);
  });

  describe("the end of an agent's container", () => {
    test('the end of a container that somebody removes is reported', async () => {
      const stage = create();
      await start(stage, 'a');
      for (const id of await left()) await docker.getContainer(id).remove({ force: true });
      expect((await stage.failure('a')).reason).toMatch(/its container (was removed|ended with code 137)/);
    });

    test('an idle container that hangs is ended', async () => {
      const stage = create({ pingIntervalMs: 250, pingTimeoutMs: 1_000 });
      await start(stage, 'a');
      await stage.run('a', 't', { deaf: true });
      expect((await stage.failure('a')).reason).toMatch(/between tasks it did not answer within 1000 ms/);
      await noneLeft();
    });

    test('a container that is stopped during its creation leaves nothing behind', async () => {
      const stage = create({ startsMax: 1 });
      for (const agent of ['a', 'b', 'c']) begin(stage, agent);
      stage.runner.stop('c', 1);
      await vi.waitFor(async () => expect(await left()).not.toEqual([]), { timeout: 60_000, interval: 5 });
      stage.runner.stop('a', 1);
      await stage.first('started', ({ agent }) => agent === 'b');
      await vi.waitFor(async () => expect(await left()).toHaveLength(1), { timeout: 60_000 });
      expect(stage.happened.map(({ kind }) => kind)).toEqual(['started']);
      await stage.runner.stopAll();
      expect(await left()).toEqual([]);
    });

    test('the next start of a killed node removes its containers, and no others', async () => {
      const killed = create({ tidyIntervalMs: 60_000 });
      await start(killed, 'a');
      const [mine] = await left();
      // Like a killed node, which sends the engine nothing more.
      await door.close();
      await killed.failure('a');
      await killed.runner.stopAll();
      expect(await left()).toEqual([mine]);
      const other = await docker.createContainer({
        Image: image,
        Cmd: ['x'],
        Labels: { 'conclave.agent': 'x', 'conclave.node': 'y' },
      });
      try {
        await door.open();
        const stage = create();
        await start(stage, 'b');
        await vi.waitFor(async () => expect(await left()).not.toContain(mine), { timeout: 60_000 });
        expect(await left()).toHaveLength(1);
        expect(await stage.run('b', 't', { add: 1 })).toMatchObject({ value: 1 });
        expect((await other.inspect()).Id).toBe(other.id);
      } finally {
        await other.remove();
      }
    });
  });

  test('a node that returns under another id removes its old containers once', async () => {
    const damaged = create({ tidyIntervalMs: 60_000 });
    await start(damaged, 'a');
    await door.close();
    await damaged.failure('a');
    await damaged.runner.stopAll();
    expect(await left()).toHaveLength(1);
    await door.open();
    create({}, `${node}-anew`);
    await noneLeft();
    const names = () => readFile(join(directory, 'nodes'), 'utf8');
    await vi.waitFor(async () => expect((await names()).split('\n')).not.toContain(node), { timeout: 60_000 });
  });

  test('a node with the same name on a new disk removes the old containers, and no other node does', async () => {
    const owner = `test-${process.pid}/node-1`;
    const lost = create({ tidyIntervalMs: 60_000 }, node, { owner });
    await start(lost, 'a');
    await door.close();
    await lost.failure('a');
    await lost.runner.stopAll();
    await door.open();
    const other = create({ startsMax: 1 }, `${node}-other`, {
      owner: `${owner}0`,
      directory: join(directory, 'other'),
    });
    await start(other, 'b');
    expect(await left()).toHaveLength(1);
    create({}, `${node}-anew`, { owner, directory: join(directory, 'new') });
    await noneLeft();
    expect(await other.run('b', 't', { add: 1 })).toMatchObject({ value: 1 });
  });

  describe('a stopped engine', () => {
    test('agents end with a reason that names the engine, and run again when it is back; leftovers are removed', async () => {
      const stage = create();
      await start(stage, 'a');
      stage.runner.run('a', 1, 't', bytes({ wait: true }));
      await door.close();
      const gone = /the container engine is gone: nothing listens at/;
      expect(await stage.failure('a')).toMatchObject({ reason: expect.stringMatching(gone), innocent: true });
      begin(stage, 'a');
      expect(await left()).toHaveLength(1);
      await door.open();
      await stage.first('started', ({ agent }) => agent === 'a' && stage.happened.filter(isStart).length === 2);
      expect(await stage.run('a', 't2', { add: 2 })).toMatchObject({ ok: true, value: 2 });
      await vi.waitFor(async () => expect(await left()).toHaveLength(1), { timeout: 60_000 });
      expect(troubles).toEqual([]);
    });
  });
});
