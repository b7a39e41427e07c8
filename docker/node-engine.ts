import type { NodeEngine } from './agent-programs.ts';
import { labels, nodeUser, readLogFrames } from './container.ts';
import { type Engine, engineMessage } from './engine.ts';
import { FleetError } from './fleet.ts';

const socketDefault = '/var/run/docker.sock';
const socketInside = '/run/docker.sock';
const answerWithinMs = 5_000;

/**
 * Script that tries in a container what a node will do: as the node's user, in the group of the socket, it asks the
 * engine for its id.
 */
const program = `
const { gid } = require('node:fs').statSync('${socketInside}');
const say = (found) => { console.log(JSON.stringify({ gid, ...found })); process.exit(); };
setTimeout(() => say({ problem: 'it does not answer' }), ${answerWithinMs});
process.setgroups([gid]);
process.setgid(${nodeUser});
process.setuid(${nodeUser});
require('node:http').get({ socketPath: '${socketInside}', path: process.argv[1] }, (answer) => {
  let text = '';
  answer.on('data', (part) => { text += part; }).on('end', () => say({ id: JSON.parse(text).ID }));
}).on('error', ({ message }) => say({ problem: message }));
`;

interface Found {
  engine: NodeEngine;
  /** Notices about agents in containers for the user, one sentence each. */
  notices: string[];
}

/**
 * Fields of the engine's description of itself → limits. A field is false when the engine ignores the limit, mostly
 * without a warning.
 */
const limits = { MemoryLimit: 'memory', PidsLimit: 'processes', CpuCfsQuota: 'processor time' };

function describeLimits(info: Readonly<Record<string, unknown>>): string[] {
  const missing = Object.entries(limits).flatMap(([field, what]) => (info[field] === false ? [what] : []));
  if (missing.length === 0) return [];
  const said = Array.isArray(info['Warnings']) ? info['Warnings'].map(String) : [];
  const why = said
    .filter((one) => /rootless|cgroup|limit/i.test(one))
    .map((one) => ` ${one.replace(/^WARNING: /, '')}`);
  return [
    `Agents in containers have no limits of ${missing.join(', ')}: the Docker engine does not enforce them.${why.join('')}`,
  ];
}

/**
 * Finds the path and the group of the engine's socket as containers see them. Both differ from what this program sees
 * when the engine is rootless, in a virtual machine (Docker Desktop, Colima) or on another machine. Throws
 * `FleetError`.
 */
export async function findNodeEngine(
  engine: Engine,
  image: string,
  cluster: string,
  option = '--containers',
): Promise<Found> {
  const { host } = engine.endpoint;
  const own = host.startsWith('unix://') ? [host.slice('unix://'.length)] : [];
  const info = (await engine.info()) as Record<string, unknown>;
  const problems: string[] = [];
  for (const socketPath of new Set([...own, socketDefault])) {
    try {
      const { answer, warnings } = await tryOut(engine, { image, cluster, socketPath });
      if (answer.problem === undefined && answer.id === info['ID']) {
        const said = warnings.map((warning) => `Of agents in containers, the Docker engine says: ${warning}`);
        return { engine: { socketPath, group: String(answer.gid) }, notices: [...describeLimits(info), ...said] };
      }
      problems.push(`${socketPath}: ${answer.problem ?? 'another engine listens there'}`);
    } catch (error) {
      problems.push(`${socketPath}: ${engineMessage(error)}`);
    }
  }
  throw new FleetError(
    `The nodes cannot be given the Docker engine: no socket of it works in their containers (${problems.join('; ')}). ` +
      `No node was started. Leave "${option}" out, or use an engine whose socket containers may have.`,
    69,
  );
}

interface Answer {
  gid: number;
  id?: string;
  problem?: string;
}

async function tryOut(
  engine: Engine,
  { image, cluster, socketPath }: { image: string; cluster: string; socketPath: string },
): Promise<{ answer: Answer; warnings: string[] }> {
  const { container, warnings } = await engine.makeContainer({
    Image: image,
    Entrypoint: ['/usr/local/bin/node', '-e', program, `/v${engine.spoken.api}/info`],
    Cmd: [],
    User: '0:0',
    // The label lets "down" find the container when this program is killed meanwhile.
    Labels: { [labels.owner]: `${cluster}/up` },
    HostConfig: {
      Mounts: [{ Type: 'bind', Source: socketPath, Target: socketInside }],
      NetworkMode: 'none',
      ReadonlyRootfs: true,
      CapDrop: ['ALL'],
      CapAdd: ['SETUID', 'SETGID'],
      SecurityOpt: ['no-new-privileges'],
      LogConfig: { Type: 'json-file', Config: {} },
      // These are the kinds of limits that containers of agents have.
      Memory: 256 * 1024 * 1024,
      MemorySwap: 256 * 1024 * 1024,
      PidsLimit: 64,
      CpuPeriod: 100_000,
      CpuQuota: 100_000,
    },
  });
  try {
    await container.start();
    await container.wait();
    const said = readLogFrames(await container.logs({ stdout: true, stderr: true, follow: false }));
    const [line] = said.split('\n').filter((one) => one.startsWith('{'));
    if (line === undefined)
      throw new Error(said.trim().slice(0, 500) || 'the container that tested it printed nothing');
    return { answer: JSON.parse(line) as Answer, warnings };
  } finally {
    // The image declares a volume, so the engine has made an anonymous one.
    await container.remove({ force: true, v: true });
  }
}
