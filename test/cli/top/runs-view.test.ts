import { expect, it } from 'vitest';
import { afterRunsKey, type RunsView } from '../../../node/cli/top/runs-view.ts';
import type { ApprovalAnswer } from '../../../node/features/flows/http/run-json.ts';

const rowsOf = (...ids: string[]) => ids.map((id) => ({ approval: { id } as ApprovalAnswer }));
const press = (view: RunsView, name: string, rows = rowsOf('a', 'b')) => afterRunsKey(view, { name }, rows);

it('enter confirms the approval that was asked about, also when the list has changed', () => {
  const asked = press(press({}, 'down')?.view ?? {}, 'x');
  expect(asked?.confirmed).toBeUndefined();
  expect(press(asked?.view ?? {}, 'return', rowsOf('c'))?.confirmed).toEqual({
    approval: { id: 'b' },
    approved: false,
  });
});

it('any other key withdraws the question, so a key that is held down approves nothing', () => {
  const withdrawn = press(press({}, 'y')?.view ?? {}, 'y');
  expect(withdrawn).toEqual({ view: { cursor: 'a', outcome: 'Nothing was sent.' } });
  expect(press(withdrawn?.view ?? {}, 'return')).toBeUndefined();
});
