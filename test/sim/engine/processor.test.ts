import { describe, expect, test } from 'vitest';
import { Inbox, Processor } from '../../../sim/engine/processor.ts';
import { Timeline } from '../../../sim/engine/timeline.ts';

function machine(cores: number, slowness = 1) {
  const timeline = new Timeline();
  const processor = new Processor(timeline, { cores, slowness, nodes: 2 });
  const done: string[] = [];
  const process = (name: string) => {
    const inbox = new Inbox(timeline, name, processor);
    return (what: string, ms?: number) => inbox.post(() => done.push(`${name} ${what} ${timeline.nowMs}`), ms);
  };
  const runAll = (): string[] => {
    while (timeline.step());
    return done;
  };
  return { timeline, processor, process, runAll };
}

describe('the cores of a machine', () => {
  test('work takes the core that is free first, and longer on a slow machine', () => {
    const { processor, timeline } = machine(2, 3);
    expect(processor.isBusy).toBe(false);
    expect([10, 20, 10].map((ms) => processor.work(ms))).toEqual([30, 60, 60]);
    expect(processor.isBusy).toBe(true);
    timeline.idleUntil(60);
    expect(processor.isBusy).toBe(false);
  });

  test('processes on one core take turns, and their events wait for the work of the others', () => {
    const { process, runAll } = machine(1);
    const [one, other] = [process('one'), process('other')];
    one('starts');
    one('works', 10);
    one('works', 10);
    other('works', 10);
    other('reads');
    expect(runAll()).toEqual(['one starts 0', 'one works 10', 'other works 20', 'one works 30', 'other reads 30']);
  });

  test('a process uses one core only', () => {
    const { process, runAll } = machine(2);
    const one = process('one');
    one('works', 10);
    one('works', 10);
    process('other')('reads');
    expect(runAll()).toEqual(['other reads 0', 'one works 10', 'one works 20']);
  });
});
