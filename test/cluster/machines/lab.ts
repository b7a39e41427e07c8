import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { openSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { ContainerInspectInfo } from 'dockerode';
import { expect, onTestFinished, vi } from 'vitest';
import { connectEngine, type Engine } from '../../../docker/engine.ts';

export const root = fileURLToPath(new URL('../../..', import.meta.url));
export const pollOptions = { timeout: 240_000, interval: 250 };

export const isInstalled = (...programs: string[]): boolean =>
  programs.every((program) => spawnSync('sh', ['-c', `command -v ${program}`]).status === 0);

/** Whether this machine can play several. CI has no time for it. */
export const canHaveLab = (...programs: string[]): boolean =>
  !process.env.CI && process.getuid?.() === 0 && isInstalled('ip', 'nsenter', 'dockerd', ...programs);

export async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { maxBuffer: 2 ** 26 })).stdout;
}

const ip = (words: string): Promise<string> => run('ip', ...words.split(' '));

async function unmountBelow(directory: string): Promise<void> {
  const mounts = (await run('findmnt', '-rno', 'TARGET'))
    .split('\n')
    .filter((path) => path.startsWith(`${directory}/`));
  for (const path of mounts.sort().reverse()) await run('umount', '--lazy', path);
}

export interface Ran {
  code: number | null;
  out: string;
  err: string;
}

export function outcomeOf(child: ChildProcess): Promise<Ran> {
  const texts = { out: '', err: '' };
  child.stdout?.setEncoding('utf8').on('data', (text) => (texts.out += text));
  child.stderr?.setEncoding('utf8').on('data', (text) => (texts.err += text));
  return new Promise((done) => child.on('close', (code) => done({ code, ...texts })));
}

/** Returns the output of a command that has to succeed. */
export async function outputOf(running: Promise<Ran>): Promise<string> {
  const { code, out, err } = await running;
  expect(code, err + out).toBe(0);
  return out;
}

/** Kills the first process of a container. Between two starts its id is 0, which would mean this process's group. */
export function crash({ State: { Pid } }: ContainerInspectInfo): void {
  if (Pid > 0) spawnSync('kill', ['-KILL', String(Pid)]);
}

export async function terminate(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
  child.kill();
  await once(child, 'exit');
}

/**
 * A machine: a network namespace with a Docker engine of its own, whose bridges and packet filters are inside it. The
 * engine listens on a socket, and on port 2375 of the lab's network.
 */
export class Machine {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  readonly socket: string;
  readonly namespace: string;
  #daemon: ChildProcess | undefined;

  constructor(name: string, address: string, directory: string, namespace: string) {
    this.name = name;
    this.address = address;
    this.directory = directory;
    this.socket = join(directory, 'docker.sock');
    this.namespace = namespace;
  }

  /** The words before a command that is to run in the machine's network. */
  get enter(): string[] {
    return ['nsenter', `--net=/run/netns/${this.namespace}`];
  }

  get isOn(): boolean {
    return this.#daemon?.exitCode === null && this.#daemon.signalCode === null;
  }

  async boot(): Promise<void> {
    const at = (file: string): string => join(this.directory, file);
    const settings = {
      'data-root': at('data'),
      'exec-root': at('run'),
      pidfile: at('docker.pid'),
      hosts: [`unix://${this.socket}`, `tcp://${this.address}:2375`],
      tls: false,
      // By default the containers of all engines would share the processor time of one process.
      'cgroup-parent': '/',
    };
    await writeFile(at('daemon.json'), JSON.stringify(settings));
    const log = openSync(at('docker.log'), 'a');
    const [program = '', ...args] = [...this.enter, 'dockerd', '--config-file', at('daemon.json')];
    const daemon = spawn(program, args, { stdio: ['ignore', log, log] });
    this.#daemon = daemon;
    await vi.waitUntil(() => this.engine().then(Boolean, () => daemon.exitCode !== null), pollOptions);
    if (daemon.exitCode !== null) throw new Error((await readFile(at('docker.log'), 'utf8')).slice(-1_000));
  }

  /** Stops the engine as an operating system does before a reboot. */
  shutDown(): Promise<void> {
    return terminate(this.#daemon);
  }

  /** Ends the engine and all its containers without warning. */
  async losePower(): Promise<void> {
    const engine = await this.engine();
    const containers = await Promise.all(
      (await engine.listContainers()).map(({ Id }) => engine.getContainer(Id).inspect()),
    );
    const daemon = this.#daemon as ChildProcess;
    daemon.kill('SIGKILL');
    await once(daemon, 'exit');
    for (const container of containers) crash(container);
    // Its containerd and the proxies of its published ports outlive the engine.
    for (const pid of (await ip(`netns pids ${this.namespace}`)).split('\n').filter(Boolean))
      spawnSync('kill', ['-KILL', pid]);
    await unmountBelow(this.directory);
    for (const file of ['docker.pid', 'run']) await rm(join(this.directory, file), { recursive: true });
  }

  engine(): Promise<Engine> {
    return connectEngine({ DOCKER_HOST: `unix://${this.socket}` });
  }

  /** Runs shell commands as a user of this machine. */
  shell(commands: string, variables: NodeJS.ProcessEnv = {}, cwd = root): Promise<Ran> {
    const own = { DOCKER_HOST: `unix://${this.socket}`, CONCLAVE_HOME: join(this.directory, 'home') };
    const env = { PATH: process.env.PATH, HOME: this.directory, ...own, ...variables };
    const named = ['unshare', '--uts', 'sh', '-ec', `echo ${this.name} > /proc/sys/kernel/hostname\n${commands}`];
    const [program = '', ...args] = [...this.enter, ...named];
    return outcomeOf(spawn(program, args, { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] }));
  }

  conclave(words: string, variables?: NodeJS.ProcessEnv): Promise<Ran> {
    return this.shell(`${process.execPath} dist/cli.mjs ${words}`, variables);
  }
}

/**
 * Makes machines `host-1`, `host-2`, … on a network that only they and this process reach, without a route to anywhere
 * else. All of it is removed after the test.
 */
export async function openLab(count: number): Promise<{ machines: Machine[]; directory: string; ownAddress: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'lab-'));
  const prefix = `lab${process.pid}`;
  const net = `10.${randomInt(150, 200)}.${randomInt(256)}`;
  const machines = Array.from({ length: count }, (_, at) => {
    const name = `host-${at + 1}`;
    return new Machine(name, `${net}.${at + 11}`, join(directory, name), `${prefix}-${at + 1}`);
  });
  onTestFinished(async () => {
    await Promise.all(machines.map((machine) => machine.shutDown()));
    await ip(`link delete ${prefix}`).catch(() => {});
    for (const name of [prefix, ...machines.map(({ namespace }) => namespace)])
      await ip(`netns delete ${name}`).catch(() => {});
    await unmountBelow(directory);
    await rm(directory, { recursive: true, force: true });
  });
  // The switch has a namespace of its own: the packet filter of this machine's engine would drop what it forwards.
  await ip(`netns add ${prefix}`);
  await ip(`-n ${prefix} link add switch up type bridge`);
  await ip(`link add ${prefix} up type veth peer name port0 netns ${prefix}`);
  await ip(`-n ${prefix} link set port0 master switch up`);
  await ip(`address add ${net}.1/24 dev ${prefix}`);
  for (const [at, { namespace, address, directory: own }] of machines.entries()) {
    await mkdir(own);
    await ip(`netns add ${namespace}`);
    await ip(`-n ${namespace} link add eth0 up type veth peer name port${at + 1} netns ${prefix}`);
    await ip(`-n ${prefix} link set port${at + 1} master switch up`);
    await ip(`-n ${namespace} link set lo up`);
    await ip(`-n ${namespace} address add ${address}/24 dev eth0`);
  }
  return { machines, directory, ownAddress: `${net}.1` };
}
