import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { messageOf } from '../script.ts';

/** A loop that races an event against a sleep gets each event once and in order, in every replay. */
export class EveryEvent implements FlowChecker {
  readonly name = 'anytime-every-event';

  heard({ at, action, index, value }: FactOf<'heard'>): void {
    const expected = messageOf(action, index);
    if (value !== expected)
      throw new Violation(this.name, `${action} gets "${value}" on ${at.node} instead of "${expected}"`);
  }
}
