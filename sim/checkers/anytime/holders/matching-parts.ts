import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** No simulated fault alters memory, so a node that keeps getting wrong parts of a state asks for the wrong ones. */
export class MatchingParts implements Checker {
  readonly name = 'anytime-matching-parts';

  reported(node: NodeId, { kind, text }: Report): void {
    if (kind === 'stateMismatch') throw new Violation(this.name, `${node} reports: ${text}`);
  }
}
