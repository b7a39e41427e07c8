import type { Context } from '../interface/context.ts';

/** `EX_IOERR` of sysexits.h: an error of input or output. */
export const exitCodeDiskHangs = 74;

/** A node whose disk has finished no write for this long is not ready, ms. */
const stalledMs = 5_000;
/** Lowest speed of a disk that still works: 1 MB a second. */
const bytesPerMsMin = 1_000;
/** Most time that counts between two ticks, ms. After a pause, the end of a write may be the next event. */
const tickMsMax = 1_000;

/** A time in which writes are pending and none ends. */
interface Stall {
  /** The last batch that was durable when the stall began. */
  durableId: number;
  /** Time that the slowest working disk needs for the batches that were pending then, ms. */
  transferMs: number;
  waitedMs: number;
  /** The part of `waitedMs` in which another node led a majority, so that this one could be replaced. */
  aloneMs: number;
}

/**
 * Ends a node whose disk hangs. Such a node answers probes, so the others would never move its replicas. It stays while
 * no other node leads a majority: nobody could replace it, and shared storage may stall for all nodes at once.
 */
export class DiskWatchdog {
  readonly #context: Context;
  #stall: Stall | undefined;
  #tickMs: number;

  constructor(context: Context) {
    this.#context = context;
    this.#tickMs = context.nowMs;
  }

  /** `isLed`: whether this node hears another one that leads a majority. */
  tick(isLed: boolean): void {
    const { out, nowMs, settings } = this.#context;
    const passedMs = Math.min(nowMs - this.#tickMs, tickMsMax);
    this.#tickMs = nowMs;
    const stall = this.#stall;
    if (stall?.durableId !== out.durableId) {
      this.#stall = this.#beginStall();
      return;
    }
    stall.waitedMs += passedMs;
    if (!isLed) return;
    stall.aloneMs += passedMs;
    if (stall.aloneMs < settings.writeTimeoutMs + stall.transferMs) return;
    const reason =
      `its disk hangs: no write has ended for ${secondsOf(stall)} s. Nothing acknowledged is lost. ` +
      'Repair the disk and start the node again';
    out.push({ type: 'exit', code: exitCodeDiskHangs, reason, urgent: true });
  }

  #beginStall(): Stall | undefined {
    const { durableId, pendingBytes } = this.#context.out;
    if (pendingBytes.length === 0) return undefined;
    const transferMs = pendingBytes.reduce((sum, bytes) => sum + bytes, 0) / bytesPerMsMin;
    return { durableId, transferMs, waitedMs: 0, aloneMs: 0 };
  }

  /** Why the disk keeps this node from serving users; undefined when it does not. */
  whyNotReady(): string | undefined {
    const stall = this.#stall;
    if (stall === undefined || stall.waitedMs < Math.max(stalledMs, stall.transferMs)) return undefined;
    return `its disk has finished no write for ${secondsOf(stall)} s`;
  }
}

const secondsOf = ({ waitedMs }: Stall): number => Math.floor(waitedMs / 1_000);
