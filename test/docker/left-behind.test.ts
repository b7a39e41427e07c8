import { stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDockerFleet, type DockerFleet } from '../../docker/docker-fleet.ts';
import { connectEngine, type Engine } from '../../docker/engine.ts';
import { openHome } from '../../node/cli/local-cluster/home.ts';
import { freePorts } from '../ports.ts';
import { type Asked, EngineImitation } from './engine-imitation.ts';
import { makeStandIn, type StandIn } from './stand-in.ts';

let standIn: StandIn;
let imitation: EngineImitation;
let engine: Engine;
let portFirst: number;

const homeIn = (directory: string): string => join(standIn.directory, directory, 'shared');
const from = (directory: string): Promise<DockerFleet> => {
  const home = openHome(homeIn(directory));
  return createDockerFleet({ ...standIn, name: 'shared', home, portFirst, base: 'any:1', engine });
};
/** Makes the engine refuse requests whose path or body contains the text. */
const refuse = (text: string, then: () => void = () => {}): void => {
  imitation.settings.refuse = ({ method, path, body }: Asked) => {
    if (!`${method} ${path} ${body.subarray(0, 1_000)}`.includes(text)) return undefined;
    then();
    return { status: 500, message: `no ${text}` };
  };
};
/** Makes the engine refuse to start the container of that name. */
const refuseStart = (name: string): void => {
  imitation.settings.refuse = ({ path }: Asked) => {
    const id = /^\/containers\/(.+)\/start$/.exec(path)?.[1] ?? '';
    return imitation.containers.get(id)?.name === name ? { status: 500, message: `no start of ${name}` } : undefined;
  };
};

beforeEach(async () => {
  standIn = await makeStandIn();
  imitation = new EngineImitation();
  imitation.addImage('any:1');
  engine = await connectEngine({ DOCKER_HOST: await imitation.listen(join(standIn.directory, 'docker.sock')) });
  portFirst = await freePorts(3);
});
afterEach(async () => {
  await imitation.close();
  await standIn.remove();
});

describe('leftovers of a fleet of containers', () => {
  it('nothing is left after an interruption before the first node', async () => {
    const abort = new AbortController();
    refuse('POST /build', () => abort.abort());
    await expect((await from('a')).up(2, undefined, abort.signal)).rejects.toThrow(/abort/i);
    imitation.settings.refuse = undefined;
    const late = new AbortController();
    const atNodes = ({ phase }: { phase: string }): void => void (phase === 'nodes' && late.abort());
    await expect((await from('a')).up(2, atNodes, late.signal)).rejects.toThrow(/abort/i);
    expect(imitation.names).toEqual([]);
    await expect(stat(homeIn('a'))).rejects.toThrow('ENOENT');
    await (await from('b')).up(2);
    expect(await (await from('b')).down()).toHaveLength(6);
    expect(imitation.names).toEqual([]);
  });

  it('nothing is left when the image or a network cannot be created', async () => {
    refuse('"conclave-shared.admin"');
    await expect((await from('a')).up(2)).rejects.toThrow('Docker refused: no "conclave-shared.admin"');
    imitation.images.clear();
    imitation.addImage('any:1');
    refuse('POST /build');
    await expect((await from('a')).up(2)).rejects.toThrow('cannot be built: no POST /build');
    expect(imitation.names).toEqual([]);
  });

  it('nothing is left when a node of a new cluster cannot start, and existing nodes stay', async () => {
    refuseStart('conclave-shared-node-3');
    await expect((await from('a')).up(3)).rejects.toThrow(/no start.*is removed again/);
    expect(imitation.names).toEqual([]);
    await (await from('a')).up(1);
    await expect((await from('a')).up(3)).rejects.toThrow(/no start.*that run were left alone/);
    expect([...imitation.containers.values()].map(({ name }) => name)).toEqual([
      'conclave-shared-node-1',
      'conclave-shared-node-2',
    ]);
    imitation.settings.refuse = undefined;
    expect((await (await from('a')).up(3)).created).toEqual(['node-3']);
  });

  it('down succeeds if the engine has miscounted the containers of a network, and up uses that network again', async () => {
    const network = 'conclave-shared.admin';
    await (await from('a')).up(2);
    imitation.settings.refuse = ({ method, path }) =>
      `${method} ${path}` === `DELETE /networks/${network}`
        ? { status: 403, message: `error while removing network: network ${network} id 1 has active endpoints` }
        : undefined;
    const notices: string[] = [];
    const removed = await (await from('a')).down({ onNotice: (text) => notices.push(text) });
    expect(removed.filter((line) => line.startsWith('network'))).toEqual(['network conclave-shared']);
    expect(notices).toEqual([expect.stringContaining(`"docker network rm ${network}"`)]);
    expect(imitation.names).toEqual([network]);
    await expect(stat(homeIn('a'))).rejects.toThrow('ENOENT');
    expect((await (await from('a')).up(2)).created).toEqual(['node-1', 'node-2']);
  });

  it('leftovers belong to the directory that created them, even if only networks are left', async () => {
    await (await from('a')).up(2);
    imitation.containers.clear();
    imitation.volumes.clear();
    await expect((await from('b')).up(2)).rejects.toThrow(`made with the state directory ${homeIn('a')}`);
    await expect(stat(homeIn('b'))).rejects.toThrow('ENOENT');
    expect(await (await from('a')).down()).toHaveLength(2);
    await (await from('b')).up(2);
  });
});

describe('the images of a cluster after down', () => {
  const built = () => [...imitation.images.keys()].filter((tag) => tag.startsWith('conclave:'));
  const open = async (name: string): Promise<DockerFleet> => {
    const home = openHome(join(standIn.directory, name));
    return createDockerFleet({ ...standIn, name, home, portFirst, base: 'any:1', engine });
  };
  /** The program of the nodes has changed from here on. */
  const change = (text: string) => writeFile(join(standIn.distDirectory, 'agents', 'more.mjs'), text);

  it('all builds of the image are removed, except those that other containers need', async () => {
    await (await open('one')).up(1);
    await change('second');
    await (await open('one')).up(2);
    await (await open('two')).up(1);
    const [first, second] = built();
    await change('third');
    imitation.settings.refuse = ({ path }) =>
      path === '/networks/create' ? { status: 500, message: 'no' } : undefined;
    await expect((await open('three')).up(1)).rejects.toThrow('no');
    imitation.settings.refuse = undefined;
    const third = built()[2];
    expect(await (await open('one')).down({ images: true })).toContain(`image ${first}`);
    expect(built()).toEqual([second, third]);
    await engine.makeContainer({ Image: second ?? '' });
    expect((await (await open('two')).down({ images: true })).join()).not.toContain('image');
    expect(await (await open('three')).down({ images: true })).toEqual([`image ${third}`]);
    expect([...imitation.images.keys()]).toEqual(['any:1', second]);
  });

  it('images are rebuilt for a cluster that was about to use them', async () => {
    let isGone = false;
    imitation.settings.refuse = ({ path }) => {
      if (path !== '/containers/create' || isGone) return undefined;
      isGone = true;
      for (const tag of built()) imitation.images.delete(tag);
      return undefined;
    };
    expect((await (await open('one')).up(1)).created).toEqual(['node-1']);
  });
});

it('only a cluster without nodes is advised to use other ports', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(portFirst + 1, '127.0.0.1', resolve));
  try {
    await expect((await from('a')).up(2)).rejects.toThrow(/admin port of node-2.*Choose other ports with "--port"/);
    await (await from('a')).up(1);
    await expect((await from('a')).up(2)).rejects.toThrow(/admin port of node-2.*left alone\. End that program/);
  } finally {
    server.close();
  }
});
