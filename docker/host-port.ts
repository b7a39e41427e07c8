import { randomInt } from 'node:crypto';
import { connect, createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { FleetError, whatIsLeft } from './fleet.ts';

/** Time limit for a connection within a machine. It is accepted or refused at once, except behind some firewalls. */
const connectTimeoutMs = 250;

/** Whether a program accepts connections on the port. */
export function isAnswered(port: number, host: string, timeoutMs = connectTimeoutMs): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host, timeout: timeoutMs });
    const end = (isConnected: boolean): void => {
      socket.destroy();
      resolve(isConnected);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    socket.once('error', () => end(false));
  });
}

/** Whether this machine has the address, and the port is free there. */
export function canListen(port: number, host: string): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    // This user may not be allowed to use a port below 1024, while the engine is.
    server.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EACCES'));
    server.listen(port, host, () => server.close(() => resolve(true)));
  });
}

/**
 * Whether a program on this machine listens on the port. macOS lets a program listen on one address although another
 * program listens on all of them, and gives it the other program's connections: only a connection shows the other
 * program.
 */
export async function isPortTaken(port: number, host = '127.0.0.1', isFree = canListen): Promise<boolean> {
  return (await isAnswered(port, host)) || !(await isFree(port, host));
}

/** Time for which a killed node may keep its port, until the last of its threads has ended. */
const releaseMs = 1_000;
const releasePollMs = 50;

export async function staysTaken(port: number, host?: string): Promise<boolean> {
  const deadlineMs = performance.now() + releaseMs;
  while (await isPortTaken(port, host)) {
    if (performance.now() >= deadlineMs) return true;
    await delay(releasePollMs);
  }
  return false;
}

/** Range below the ephemeral ports, which outgoing connections could take while a node is down. */
const freePorts = { min: 20_000, max: 32_767, triesMax: 100 };
/** Keeps peer ports away from round numbers, which people choose as the admin ports of their next cluster. */
const peerPortShift = 371;

/**
 * Returns a free peer port for the node with this admin port. The port is unbound until the node starts, so two clusters
 * could pick the same random one. It is therefore derived from the admin port, which is unique on a machine. Falls back
 * to `freePort` if the derived port is in use.
 */
export async function peerPortFor(adminPort: number): Promise<number> {
  const { min, max } = freePorts;
  const port = min + ((adminPort + peerPortShift) % (max - min + 1));
  return (await isPortTaken(port)) ? freePort() : port;
}

/** Returns a port that was free a moment ago. Throws `FleetError` when none is found. */
export async function freePort(host = '127.0.0.1'): Promise<number> {
  const { min, max, triesMax } = freePorts;
  for (let i = 0; i < triesMax; i++) {
    const port = randomInt(min, max + 1);
    if (!(await isPortTaken(port, host))) return port;
  }
  throw new FleetError(`No free port was found from ${min} to ${max}. Nothing was started. End what listens there.`);
}

/** Creates the error for an admin port that another program uses. Existing nodes cannot change their ports. */
export function portTaken(port: number, node: string, hasNodes: boolean): FleetError {
  const example = port < 60_000 ? port + 1_000 : port - 1_000;
  return new FleetError(
    `Port ${port}, the admin port of ${node}, is taken by another program. ${whatIsLeft(hasNodes)} ` +
      (hasNodes
        ? 'End that program and try again.'
        : `Choose other ports with "--port", for example "--port ${example}", or end that program.`),
  );
}

/** Throws `FleetError` when the peer port of a stopped node is in use. The other nodes know it by that port. */
export async function checkOwnPeerPort(port: number, node: string): Promise<void> {
  if (!(await staysTaken(port))) return;
  throw new FleetError(
    `Port ${port}, the peer port of ${node}, is taken by another program. ${whatIsLeft(true)} End that program and try again.`,
  );
}

/**
 * Throws `FleetError` when one of the ports is in use or out of range; `hasNodes` as for `portTaken`. Whether a port of
 * another machine is in use is not checked.
 */
export async function checkPorts(
  portFirst: number,
  numbers: readonly number[],
  hasNodes: boolean,
  isThisMachine = true,
): Promise<void> {
  const last = portFirst + Math.max(1, ...numbers) - 1;
  if (!Number.isInteger(portFirst) || portFirst < 1 || last > 65_535) {
    throw new FleetError(
      `The nodes need the admin ports ${portFirst} to ${last}, but ports end at 65535. Nothing was changed. ` +
        (hasNodes
          ? `This cluster has its ports from ${portFirst} on, so it can have ${65_536 - portFirst} nodes.`
          : `Choose "--port" from 1 to ${65_536 - (last - portFirst + 1)}.`),
    );
  }
  for (const number of isThisMachine ? numbers : []) {
    const port = portFirst + number - 1;
    if (await staysTaken(port)) throw portTaken(port, `node-${number}`, hasNodes);
  }
}
