import type { Effect, Write } from '../../../../node/kernel/interface/effect.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { LoggedCommands } from '../../../oracle/logged-commands.ts';

/** A plan with a request id begins one drain, however often it is sent. */
export class DrainedOnce implements Checker {
  readonly name = 'anytime-drained-once';
  readonly #commands: LoggedCommands;
  /** The index of the drain of each request. */
  readonly #drains = new Map<string, number>();
  #index = 0;

  /** `raftIndexOf` translates the index that a report names. */
  constructor(raftIndexOf: (index: number) => number) {
    this.#commands = new LoggedCommands(raftIndexOf);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    this.#commands.add(writes);
  }

  queued(_node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    const { report } = effect;
    const { index, kind } = report;
    this.#index = index;
    const request = kind === 'drainBegun' ? this.#commands.of(report, 'drainBegin')?.plan?.request : undefined;
    this.#commands.forgetThrough(report);
    if (request === undefined) return;
    const first = this.#drains.get(request);
    // After so many entries the log may have forgotten the request.
    if (first !== undefined && index - first < limits.requestsRememberedMax)
      throw new Violation(
        this.name,
        `entry ${index} begins the drain of request ${request} again, after entry ${first}`,
      );
    this.#drains.set(request, index);
  }
}
