import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from 'pino';
import { EnvironmentError } from '../config/environment-error.ts';
import { DataDirectoryDamaged, DataDirectoryError } from './data-directory.ts';
import { JoinRefused } from './join/newcomer.ts';
import { KeyRingDamaged } from './keys/key-store.ts';
import { OriginalRuns } from './network/copied-directory.ts';
import { IdentityDamaged } from './network/identity.ts';
import { ListenFailed } from './network/transport.ts';
import { thrownText } from './runner/thrown-text.ts';
import { isDiskFull, StoreBusy, StoreDamaged, StoreFull, storeExitCode } from './store/store-errors.ts';

/** Time for the drain after a stop request. A container is killed after 10 s, so the node ends a little earlier. */
const leaveWithinMs = 8_300;
const endWithinMs = 900;
/** Time for stopping agents, which may end last: the engine may need long to remove a container. */
const agentsEndWithinMs = 4_000;
const goneWithinMs = 9_800;

/**
 * Exit codes, after sysexits.h: 64 settings, 65 damaged data, 69 port in use, 70 internal error, 73 and 74 disk, 77
 * invitation refused, 78 wrong cluster.
 */
export const exitCodes = {
  settings: 64,
  damaged: 65,
  portTaken: 69,
  internal: 70,
  runsAlready: 73,
  refused: 77,
  wrongCluster: 78,
};

/** What the end of the process needs of a node that has been put together. */
export interface Stoppable {
  /** Begins the drain. */
  leave(): void;
  /** Tells the other nodes why this node ends, without waiting. */
  announceEnd(code: number, reason: string): void;
  /** Closes all that the node has open. */
  close(code: number, reason: string): Promise<unknown>;
  stopAgents(): Promise<void>;
  /** The time that a stop may take beyond the default. */
  extraStopMs: number;
}

/** How the process of a node ends: after a signal, a failure, or the node's own decision. */
export class Lifecycle {
  /** Tells the other nodes why this node ends; resolves when they should have received it. */
  announce: ((code: number, reason: string) => Promise<void>) | undefined;
  /** Undefined until the node is put together. A signal ends the process at once then. */
  node: Stoppable | undefined;
  isStarted = false;
  readonly #log: Logger;
  /** Ends a node whose drain takes too long. */
  #drainTimer: NodeJS.Timeout | undefined;
  /** Time on the monotonic clock by which a node that was asked to stop has to be gone. */
  #goneByMs: number | undefined;
  /** The first cause decides the exit code. */
  #exitCode: number | undefined;

  constructor(log: Logger) {
    this.#log = log;
  }

  get isStopping(): boolean {
    return this.#goneByMs !== undefined;
  }

  readonly onSignal = (): void => {
    const { node } = this;
    if (node === undefined) {
      const code = this.#exitCode ?? 0;
      this.#log.info({ code }, 'asked to stop before it had started: ending');
      process.exit(code);
    }
    this.#goneByMs ??= performance.now() + goneWithinMs + node.extraStopMs;
    node.leave();
    clearTimeout(this.#drainTimer);
    this.#drainTimer = setTimeout(() => {
      node.announceEnd(0, 'it was asked to stop, and its drain was not done in time');
      this.shutDown(0, 'not waiting longer');
    }, leaveWithinMs + node.extraStopMs).unref();
  };

  undoStop(): void {
    clearTimeout(this.#drainTimer);
    this.#goneByMs = undefined;
  }

  /** Closes what the node has open and ends the process, also if the closing takes too long. */
  readonly shutDown = (code: number, reason: string): void => {
    this.#log[code === 0 ? 'info' : 'error']({ code, reason }, 'ending');
    const leftMs = this.#goneByMs === undefined ? agentsEndWithinMs : this.#goneByMs - performance.now();
    const agentsMs = Math.min(agentsEndWithinMs, leftMs - endWithinMs);
    setTimeout(() => {
      void Promise.race([this.node?.stopAgents(), delay(agentsMs)]).finally(this.#exit);
    }, endWithinMs).unref();
    this.#exitCode ??= code;
    void this.node?.close(code, reason).finally(this.#exit);
  };

  /**
   * Ends the process with one line that says what to do, and an exit code that scripts can distinguish. Tells the other
   * nodes first, if possible.
   */
  readonly fail = (error: unknown): void => {
    const { code, text } = failureOf(error as NodeJS.ErrnoException);
    this.#log.fatal({ code, ...(code === exitCodes.internal && { stack: (error as Error).stack }) }, text);
    process.stderr.write(`${text}\n`);
    this.#exitCode ??= code;
    // Another process that runs as this node would lose its connections to this process.
    if (this.announce === undefined || error instanceof StoreBusy || error instanceof OriginalRuns) return this.#exit();
    this.announce(code, shortReason(error, text)).then(this.#exit, this.#exit);
  };

  /**
   * Logs an error that no code caught, and ends the node. A node that is ending already keeps its exit code, by which a
   * supervisor decides whether to start it again.
   */
  readonly onUncaught = (thrown: unknown): void => {
    const error = thrown instanceof Error ? thrown : new Error(thrownText(thrown));
    this.#log.error({ stack: error.stack }, `uncaught error: ${error.message}`);
    if (this.#exitCode !== undefined) return;
    // The start would go on while the other nodes are told.
    if (!this.isStarted) this.announce = undefined;
    this.fail(error);
  };

  readonly #exit = (): never => process.exit(this.#exitCode);
}

function failureOf(error: NodeJS.ErrnoException): { code: number; text: string } {
  const { message } = error;
  const ending = (code: number, text = message) => ({ code, text });
  if (error instanceof EnvironmentError) return ending(exitCodes.settings);
  if (error instanceof DataDirectoryError) return ending(exitCodes.wrongCluster);
  if (error instanceof JoinRefused) return ending(exitCodes.refused);
  if ([IdentityDamaged, DataDirectoryDamaged, KeyRingDamaged].some((kind) => error instanceof kind))
    return ending(exitCodes.damaged);
  if (error instanceof ListenFailed) return ending(exitCodes.portTaken);
  if (error instanceof OriginalRuns) return ending(exitCodes.runsAlready);
  if (isDiskFull(error))
    return ending(storeExitCode(error), `The disk is full: ${message}. Free some space and start the node again.`);
  if (error.code === 'EACCES' && error.syscall === 'listen') {
    const advice = 'Set CONCLAVE_ADMIN_PORT to one from 1024 on.';
    return ending(
      exitCodes.portTaken,
      `This user may not listen on a port: ${message}. Nothing was changed. ${advice}`,
    );
  }
  if (error.code === 'EADDRINUSE') {
    const advice = 'Set CONCLAVE_ADMIN_PORT to a free one.';
    return ending(exitCodes.portTaken, `A port is taken: ${message}. Nothing was changed. ${advice}`);
  }
  return ending(storeExitCode(error));
}

/** Returns the reason for the other nodes, without paths of this machine and without advice for its operator. */
function shortReason(error: unknown, text: string): string {
  if (error instanceof StoreFull) return 'its disk is full';
  if (error instanceof StoreDamaged) return `its store is damaged: ${error.what}`;
  if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE')
    return `a port that it needs is taken: ${(error as Error).message}`;
  return /^.*?[.](?= |$)/s.exec(text)?.[0].slice(0, -1) ?? text;
}
