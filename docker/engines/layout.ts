import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { AdminAddress } from '../admin-address.ts';
import { FleetError, foundersMax, type JoinAddress } from '../fleet.ts';
import { announcedOf } from '../join-address.ts';

/** One engine of a cluster. */
export interface EngineRecord {
  /** Address of the engine, as in DOCKER_HOST. */
  host: string;
  /** Docker's variables for TLS as they were when the engine was added. They name files, and hold no secret. */
  variables: Record<string, string>;
  admin: AdminAddress;
  /** Where the nodes of other engines reach this machine. Node N has the Nth port from this one. */
  peers: JoinAddress;
  /** Numbers of its nodes. */
  nodes: number[];
}

export interface Layout {
  version: 1;
  portFirst: number;
  /** Number of nodes that found the cluster; 0 before the first ones are assigned. */
  founders: number;
  engines: EngineRecord[];
}

/** The part of a cluster that one engine runs. */
export interface Share {
  numbers: readonly number[];
  founders: number;
  admin: AdminAddress;
  /** Name of the machine, so that the replicas of a state go to different engines. */
  machine: string;
  /** The nodes of the other engines: number → multiaddr. */
  elsewhere: ReadonlyMap<number, string>;
  /** Whether the cluster had nodes before this command, on any engine. */
  hadNodes: boolean;
  /** Number of nodes that this command adds, on all engines. */
  added: number;
}

const fileOf = (home: string): string => join(home, 'engines.json');

/** Undefined for a cluster that was not started with `--host`. Throws `FleetError`. */
export async function readLayout(home: string): Promise<Layout | undefined> {
  try {
    const layout = JSON.parse(await readFile(fileOf(home), 'utf8')) as Layout;
    if (layout.version !== 1) throw new Error(`it has version ${layout.version}, this program reads 1`);
    if (!layout.engines.every(({ host, admin, peers, nodes }) => host && admin && peers && Array.isArray(nodes)))
      throw new Error('an engine is incomplete');
    return layout;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw new FleetError(
      `${fileOf(home)}, which lists the engines of the cluster, cannot be read (${message}). Nothing was changed. Restore it.`,
    );
  }
}

export async function writeLayout(home: string, layout: Layout): Promise<void> {
  await mkdir(home, { recursive: true, mode: 0o700 });
  await writeFile(`${fileOf(home)}.new`, `${JSON.stringify(layout, undefined, 2)}\n`, { mode: 0o600, flush: true });
  await rename(`${fileOf(home)}.new`, fileOf(home));
}

export async function removeLayout(home: string): Promise<void> {
  for (const file of [fileOf(home), `${fileOf(home)}.new`]) await rm(file, { force: true });
}

export const numbersIn = ({ engines }: Layout): number[] => engines.flatMap(({ nodes }) => nodes).sort((a, b) => a - b);

/** Gives each of the nodes 1 to `count` that has no engine to the open engine with the fewest. Other nodes stay. */
export function withNodes(layout: Layout, count: number, isOpen: (host: string) => boolean): Layout {
  const engines = layout.engines.map((engine) => ({ ...engine, nodes: [...engine.nodes] }));
  const open = engines.filter(({ host }) => isOpen(host));
  const assigned = new Set(numbersIn(layout));
  for (let number = 1; number <= count; number++)
    if (!assigned.has(number)) open.toSorted((a, b) => a.nodes.length - b.nodes.length)[0]?.nodes.push(number);
  return { ...layout, founders: layout.founders || Math.min(count, foundersMax), engines };
}

/** `before`: the layout as this command found it. */
export function shareOf(layout: Layout, engine: EngineRecord, before: Layout): Share {
  const others = layout.engines.filter((other) => other !== engine);
  const had = numbersIn(before).length;
  return {
    numbers: engine.nodes.toSorted((a, b) => a - b),
    founders: layout.founders,
    admin: engine.admin,
    machine: engine.peers.host,
    elsewhere: new Map(
      others.flatMap(({ nodes, peers }) => nodes.map((one) => [one, announcedOf(peers, one)] as const)),
    ),
    hadNodes: had > 0,
    added: numbersIn(layout).length - had,
  };
}

/** Address of the HTTP API of a node. */
export const adminUrlOf = ({ portFirst }: Layout, { admin }: EngineRecord, number: number, isHttps: boolean): string =>
  `${isHttps ? 'https' : 'http'}://${admin.host}:${portFirst + number - 1}`;

/** The addresses of all nodes' APIs. */
export const adminUrlsIn = (layout: Layout | undefined, isHttps: boolean): string[] =>
  layout?.engines.flatMap((engine) => engine.nodes.map((number) => adminUrlOf(layout, engine, number, isHttps))) ?? [];
