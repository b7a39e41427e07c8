import { expect, test } from 'vitest';
import { SendWindow } from '../../../node/features/flows/journal/journal.ts';
import { toParent } from '../../../node/features/flows/journal/records.ts';
import type { Link } from '../../../node/features/flows/journal/run.ts';

test('a large message gets its turn among receivers that always have a next one', () => {
  const window = new SendWindow();
  const linkTo = (agent: string): Link => ({ name: toParent, run: { start: { parent: { agent } } } }) as Link;
  const busy = ['a', 'b', 'c', 'd'].map(linkTo);
  const large = linkTo('e');
  const send = (): void => {
    for (const [link, { bytes }] of window.sendable((one) => ({ bytes: (one === large ? 60 : 45) * 1024 }))) {
      Object.assign(link, { inFlight: { bytes } });
      window.withdraw(link);
      window.count(link, 1);
    }
  };
  for (const link of busy) window.offer(link);
  send();
  window.offer(large);
  for (const link of busy.slice(0, 2)) {
    window.count(link, -1);
    window.offer(link);
    send();
  }
  expect(large.inFlight).toBeDefined();
});
