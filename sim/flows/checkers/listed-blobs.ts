import { Views } from '../../../node/features/flows/journal/views.ts';
import type { Answers } from '../../../node/features/flows/model/requests.ts';
import { Violation } from '../../engine/checker.ts';
import { journalOf } from '../../oracle/journal-of.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/** A journal lists the code of each of its runs among its blobs, since a sweep removes what no list has. */
export class ListedBlobs implements FlowChecker {
  readonly name = 'anytime-blobs-listed';

  grown({ agent, state }: FactOf<'grown'>): void {
    const journal = journalOf(agent, state);
    const { blobs } = new Views(journal, () => undefined).answer({ kind: 'blobs' }) as Answers['blobs'];
    for (const { id, start } of journal.runs.values()) {
      if (!blobs.includes(start.code.blob)) throw new Violation(this.name, `${agent} does not list the code of ${id}`);
    }
  }
}
