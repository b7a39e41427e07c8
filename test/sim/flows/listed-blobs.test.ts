import { expect, onTestFinished, test, vi } from 'vitest';
import { Views } from '../../../node/features/flows/journal/views.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { ListedBlobs } from '../../../sim/flows/checkers/listed-blobs.ts';

const state = toBytes('1 {"t":"started","atMs":0,"id":"r","code":{"blob":"01"}}\n');
const judge = () => new ListedBlobs().grown({ type: 'grown', agent: 'flow', state });

test('the checker reports a journal that does not list the code of a run', () => {
  expect(judge).not.toThrow();
  const answer = vi.spyOn(Views.prototype, 'answer').mockReturnValue({ blobs: [], isLast: true });
  onTestFinished(() => answer.mockRestore());
  expect(judge).toThrow('flow does not list the code of r');
});
