import { describe, expect, test } from 'vitest';
import { Restarts } from '../../../node/agents/hosting/restarts.ts';

describe('restarts of a failing agent', () => {
  test('restarts come at once, then after growing pauses, then not at all on this host', () => {
    const restarts = new Restarts();
    const waits = Array.from({ length: 6 }, (_, at) => restarts.failed('it crashed', false, at * 1_000));
    expect(waits).toEqual([0, 100, 200, 400, 800, undefined]);
    expect([restarts.failuresInRow, restarts.total, restarts.reason]).toEqual([6, 6, 'it crashed']);
  });

  test('the first restart also waits if the version of the code is new', () => {
    const restarts = new Restarts(() => {}, true);
    expect([restarts.failed('it crashed', true, 0), restarts.failed('it crashed', true, 600)]).toEqual([500, 500]);
  });

  test('a restart is due once', () => {
    const restarts = new Restarts();
    restarts.failed('it crashed', false, 0);
    expect(restarts.takeDue(1_000)).toBe(false);
    restarts.failed('it crashed', false, 1_000);
    expect([restarts.waitsMs(1_040), restarts.takeDue(1_099)]).toEqual([60, false]);
    expect([restarts.takeDue(1_100), restarts.takeDue(1_100), restarts.waitsMs(1_100)]).toEqual([true, false, 0]);
  });

  test('a run of 10 s, or of 1 s with a successful task, resets the pauses', () => {
    const restarts = new Restarts();
    restarts.failed('it crashed', false, 0);
    restarts.failed('it crashed', false, 10);
    restarts.started(200);
    expect([restarts.isStable(10_199), restarts.isStable(10_200)]).toEqual([false, true]);
    restarts.proven();
    expect([restarts.takeStable(1_199), restarts.takeStable(1_200), restarts.takeStable(1_201)]).toEqual([
      false,
      true,
      false,
    ]);
    expect([restarts.failed('it crashed', false, 1_300), restarts.failuresInRow, restarts.total]).toEqual([0, 1, 3]);
  });

  test('the first successful task resets the pauses if only tasks caused the failures', () => {
    const restarts = new Restarts();
    for (let at = 0; at < 3; at++) restarts.failed('it cannot take this', true, at);
    restarts.proven();
    expect(restarts.failuresInRow).toBe(0);
    restarts.failed('it cannot take this', true, 10);
    restarts.failed('it crashed', false, 20);
    restarts.proven();
    expect(restarts.failuresInRow).toBe(2);
  });

  test('runs of less than a second do not reset the pauses', () => {
    const restarts = new Restarts();
    for (let at = 0; at < 5; at++) {
      restarts.failed('it crashed', false, at * 900);
      restarts.started(at * 900 + 100);
      restarts.proven();
    }
    expect(restarts.failed('it crashed', false, 4_600)).toBeUndefined();
  });
});
