import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { hostChangeReason, namedTargetReason } from '../../../clients/registrants/remote-counters.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/**
 * A remote agent stays in its registrant when an operator asks only for another host. The death of a host is not
 * judged: the agent may then leave a registrant in which it has failed, and only the leader knows of such failures.
 * A move that names a registrant goes to that one.
 */
export class SameRegistrant implements Checker {
  readonly name = 'anytime-same-registrant';
  /** Placements and changes of the host, by log index. */
  readonly #entries = new Map<number, Report>();

  reported(_node: NodeId, report: Report): void {
    const { index, kind, details } = report;
    if (kind === 'agentPlaced' || (kind === 'migrationBegun' && details['reason'] === hostChangeReason))
      this.#entries.set(index, report);
    const [, named] = kind === 'migrationBegun' ? String(details['reason']).split(namedTargetReason) : [];
    // The id of a registrant begins with its name.
    if (named !== undefined && !String(details['container']).startsWith(`${named}-`))
      throw new Violation(
        this.name,
        `entry ${index} moves ${details['agent']} to ${details['container']}, not ${named}`,
      );
  }

  /** Nodes report the entries in any order among each other, so the log is judged at the end of a run. */
  finish(): void {
    const places = new Map<unknown, unknown>();
    for (const { index, kind, details } of [...this.#entries.values()].sort((a, b) => a.index - b.index)) {
      const { agent, container } = details;
      const from = places.get(agent);
      if (kind === 'agentPlaced') places.set(agent, container);
      else if (from !== undefined && container !== from)
        throw new Violation(this.name, `entry ${index} moves ${agent} from ${from} to ${container}, for another host`);
    }
  }
}
