import { expect, test } from 'vitest';
import { Timeline } from '../../../sim/engine/timeline.ts';
import { Uplink } from '../../../sim/engine/uplink.ts';

function uplinkOf(backlogBytesMin = 1_000) {
  const timeline = new Timeline();
  const uplink = new Uplink<string>(timeline, { bytesPerMs: 100, backlogBytesMin });
  const left: [name: string, atMs: number][] = [];
  const send = (to: string, name: string, byteLength: number, passes = false): boolean =>
    uplink.send(to, { byteLength, leave: () => left.push([name, timeline.nowMs]) }, passes ? 'passing' : 'normal');
  const drain = (): typeof left => {
    while (timeline.step());
    return left;
  };
  return { uplink, send, drain };
}

test('connections share the bandwidth equally, whatever the size of their frames', () => {
  const { send, drain } = uplinkOf();
  send('a', 'large', 10_000);
  for (let frame = 0; frame < 100; frame++) send('b', 'small', 100);

  expect(drain().slice(-11, -9)).toEqual([
    ['large', 190],
    ['small', 191],
  ]);
});

test('a heartbeat overtakes all but the frames that the kernel has', () => {
  const { send, drain } = uplinkOf(2_000);
  for (const name of ['one', 'two', 'three', 'four']) send('a', name, 1_000);
  send('a', 'heartbeat', 100, true);

  expect(drain().map(([name]) => name)).toEqual(['one', 'two', 'heartbeat', 'three', 'four']);
});

test('a frame that has begun to leave is not overtaken', () => {
  const { send, drain } = uplinkOf();
  send('a', 'state', 5_000);
  send('a', 'heartbeat', 100, true);

  expect(drain()).toEqual([
    ['state', 50],
    ['heartbeat', 51],
  ]);
});

test('a full queue drops frames, and still takes a heartbeat', () => {
  const { send } = uplinkOf();
  send('a', 'in the kernel', 1_000);

  expect([send('a', 'state', 16 * 1024 * 1024), send('a', 'step', 1), send('a', 'heartbeat', 1, true)]).toEqual([
    true,
    false,
    true,
  ]);
});

test('the frames of a closed connection never leave, and a flush lets the others leave at once', () => {
  const { uplink, send, drain } = uplinkOf();
  send('a', 'lost', 1_000);
  send('b', 'kept', 1_000);
  uplink.close('a');
  uplink.flush();

  expect(drain()).toEqual([['kept', 0]]);
});
