import { connect, type LookupFunction } from 'node:net';
import { resolve } from 'node:path';
import { generateKeyPair } from '@libp2p/crypto/keys';
import { tcp } from '@libp2p/tcp';
import { getNetConfig } from '@libp2p/utils';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import type { NodeId } from '../../kernel/wire/message.ts';
import { guardOf, type NetworkKey } from './key-guard.ts';
import { noiseCrypto, noiseWithLengths } from './noise.ts';
import { type RunningNote, readRunningNote, runningNoteIn } from './running-note.ts';

/** A start after a crash is delayed by at most this time if nothing listens at the last known addresses. */
const acceptMsMax = 1_000;
/**
 * Time for an answer where a connection is accepted. Proxies that accept connections for a node that is gone close them
 * within 10 s.
 */
const answerMsMaxDefault = 15_000;

/** The node is already running elsewhere, or may be: this data directory is a copy of the one that it uses. */
export class OriginalRuns extends Error {
  override readonly name = 'OriginalRuns';
}

export interface OriginalInit {
  name: string;
  dataDirectory: string;
  listen: readonly string[];
  /** Addresses at which other nodes will reach this process, if they differ from those that it listens on. */
  announce: readonly string[];
  networkKey: NetworkKey;
  /** Resolves the names of nodes. */
  lookup: LookupFunction;
  /** Time for an answer where a connection is accepted. */
  answerMsMax?: number;
}

/**
 * Checks that the node of a data directory does not run elsewhere, as it does if the directory was copied while in use.
 * Two processes with the same identity would take over each other's connections, and the later start would replace the
 * earlier one. Rejects with `OriginalRuns`. Call it before this process listens.
 *
 * The original may be paused, for instance while its machine is copied. Its process still exists then, and its system
 * accepts connections for it. Either is enough to end this process: a node that is gone has neither.
 */
export async function checkNoOriginalRuns(init: OriginalInit): Promise<void> {
  const { dataDirectory, announce, lookup, answerMsMax = answerMsMaxDefault } = init;
  const original = await readRunningNote(dataDirectory);
  if (original === undefined) return;
  const { node, addresses, pid } = original;
  if (pid !== undefined)
    throw new OriginalRuns(whyCopy(init, original, `as process ${pid} at ${addresses.join(', ')}`));
  const accepting = await Promise.all(addresses.map((address) => isAccepted(address, lookup)));
  const found = addresses.filter((_, at) => accepting[at]);
  const { answering, silent } = await lookFor(node, found, init, answerMsMax);
  if (answering !== undefined) throw new OriginalRuns(whyCopy(init, original, `at ${answering}`));
  // At an address of this process, a proxy may accept connections and wait for this process itself.
  const paused = silent.find((address) => !announce.includes(address));
  if (paused !== undefined) throw new OriginalRuns(whySilent(init, original, paused, answerMsMax));
}

const thisProcess = ({ name, listen }: OriginalInit): string => `This process, ${name} at ${listen.join(', ')}, ends`;

const whyCopy = (init: OriginalInit, { name, directory }: RunningNote, where: string): string =>
  `The data directory ${resolve(init.dataDirectory)} is a copy: its node, ${name}, runs ${where} on ${directory}. ` +
  `${thisProcess(init)}, and ${name} continues. Nothing was changed. Start a further node with an empty data directory.`;

const whySilent = (init: OriginalInit, { name, directory }: RunningNote, address: string, silentMs: number): string =>
  `The data directory ${resolve(init.dataDirectory)} may be a copy: its node, ${name}, ran on ${directory}, and seems to be ` +
  `paused: connections to ${address} are accepted, but nothing has answered for ${silentMs / 1_000} s. ${thisProcess(init)}. ` +
  `Nothing was changed. If ${name} is gone for good, remove the file ${runningNoteIn(resolve(init.dataDirectory))} and start this ` +
  'process again. Start a further node with an empty data directory.';

/** Whether any program accepts connections at the address, such as `/ip4/10.0.0.7/tcp/7000`. */
function isAccepted(address: string, lookup: LookupFunction): Promise<boolean> {
  const tried = new Promise<boolean>((done) => {
    const { host, port = 0 } = getNetConfig(multiaddr(address));
    const socket = connect({ host, port, lookup });
    const end = (accepted: boolean): void => {
      socket.destroy();
      done(accepted);
    };
    socket.setTimeout(acceptMsMax, () => end(false));
    socket.once('connect', () => end(true));
    socket.once('error', () => end(false));
  });
  // An unreadable address must not prevent every further start: the note only helps to find the original.
  return tried.catch(() => false);
}

interface Found {
  /** An address at which a node with that identity answers. */
  answering: string | undefined;
  /** Addresses at which nothing answered in time. */
  silent: string[];
}

/** Dials a node at all addresses, with a temporary identity, until it answers at one of them. */
async function lookFor(
  node: NodeId,
  addresses: readonly string[],
  { networkKey, lookup }: OriginalInit,
  answerMsMax: number,
): Promise<Found> {
  const silent: string[] = [];
  if (addresses.length === 0) return { answering: undefined, silent };
  const guard = guardOf(networkKey);
  const dialOpts = { keepAlive: true, lookup };
  const libp2p = await createLibp2p({
    privateKey: await generateKeyPair('Ed25519'),
    transports: [tcp({ dialOpts })],
    connectionEncrypters: [noiseWithLengths({ crypto: noiseCrypto })],
    streamMuxers: [yamux()],
    ...(guard.protector && { connectionProtector: guard.protector }),
    connectionGater: { denyDialMultiaddr: () => false },
    connectionMonitor: { enabled: false },
    connectionManager: { addressDialTimeout: 2 * answerMsMax },
  });
  const signal = AbortSignal.timeout(answerMsMax);
  const dial = async (address: string): Promise<string> => {
    try {
      const target = multiaddr(`${address}/p2p/${node}`);
      const connection = await guard.dial([target], () => libp2p.dial(target, { signal }));
      connection.abort(new Error('it was only asked who it is'));
      return address;
    } catch (error) {
      if (signal.aborted) silent.push(address);
      throw error;
    }
  };
  try {
    return { answering: await Promise.any(addresses.map(dial)), silent };
  } catch {
    return { answering: undefined, silent };
  } finally {
    await libp2p.stop();
  }
}
