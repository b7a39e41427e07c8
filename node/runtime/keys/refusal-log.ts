import type { Logger } from 'pino';
import type { KeyStore } from './key-store.ts';

const refusalLogMs = 10_000;
/** Connections are reset for other reasons, too, but not again and again. */
const refusalsMin = 5;

/** Tells the operator what to do while other nodes refuse this one and it cannot serve. */
export function warnOfRefusedKey(
  keys: KeyStore,
  networkKeyFile: string | undefined,
  isReady: () => boolean,
  log: Pick<Logger, 'warn'>,
): void {
  let warnedMs = Number.NEGATIVE_INFINITY;
  let refusals = 0;
  keys.guard.onRefused = (address) => {
    refusals = isReady() ? 0 : refusals + 1;
    if (refusals < refusalsMin || performance.now() - warnedMs < refusalLogMs) return;
    warnedMs = performance.now();
    log.warn(
      { address, generation: keys.networkGeneration },
      `the node at ${address} refuses this node's network key; it is tried again. If the key was changed while this ` +
        `node was away, replace ${networkKeyFile} by the file that "conclave keys export" writes, and start the node ` +
        'again. A node that was removed cannot come back',
    );
  };
}
