import type { Logger } from 'pino';
import { noteRefusedKey } from '../store/quarantine.ts';
import type { KeyStore } from './key-store.ts';

const refusalLogMs = 10_000;
/** Connections are reset for other reasons, too, but not again and again. */
const refusalsMin = 5;

/** Tells the operator what to do while other nodes refuse this one and it cannot serve. */
export function warnOfRefusedKey(
  keys: KeyStore,
  { dataDirectory, networkKeyFile }: { dataDirectory: string; networkKeyFile?: string | undefined },
  isReady: () => boolean,
  log: Pick<Logger, 'warn'>,
): void {
  let warnedMs = Number.NEGATIVE_INFINITY;
  let refusals = 0;
  keys.guard.onRefused = (address) => {
    refusals = isReady() ? 0 : refusals + 1;
    if (refusals < refusalsMin || performance.now() - warnedMs < refusalLogMs) return;
    warnedMs = performance.now();
    noteRefusedKey(dataDirectory).catch((error) => log.warn({ err: error }, 'the refusal of the key cannot be noted'));
    log.warn(
      { address, generation: keys.networkGeneration },
      `the node at ${address} refuses this node's network key; it is tried again. If the key was changed while this ` +
        `node was away, replace ${networkKeyFile} by the file that "conclave keys export" writes, or give an ` +
        'invited node a new invitation, and start the node again. A node that was removed cannot come back',
    );
  };
}
