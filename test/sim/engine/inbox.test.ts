import { expect, test } from 'vitest';
import { Inbox } from '../../../sim/engine/processor.ts';
import { Timeline } from '../../../sim/engine/timeline.ts';

test('a pause does not change the order of work', () => {
  const timeline = new Timeline();
  const inbox = new Inbox(timeline, 'n1');
  const done: string[] = [];
  inbox.post(() => done.push('the start, which takes long'), 100);
  inbox.pause();
  inbox.post(() => done.push('a request'));
  while (timeline.step()) expect(done).toEqual([]);
  for (const { run } of inbox.resume()) run();
  expect(done).toEqual(['the start, which takes long', 'a request']);
});

test('a pause that ends before the backlog does not change the order either', () => {
  const timeline = new Timeline();
  const inbox = new Inbox(timeline, 'n1');
  const done: string[] = [];
  inbox.post(() => done.push('the start'), 100);
  inbox.post(() => done.push('a request'), 100);
  inbox.pause();
  timeline.step();
  for (const { run, ms } of inbox.resume()) inbox.post(run, ms);
  while (timeline.step()) continue;
  expect([done, timeline.nowMs]).toEqual([['the start', 'a request'], 200]);
});
