import { expect, test } from 'vitest';
import { HostNames, withoutUnknownNames } from '../../../node/host/network/host-names.ts';

test('a dial leaves out names that do not exist or get no answer, unless they are all that a node has', async () => {
  const names = new HostNames((name, _options, answer) => {
    if (name === 'known') answer(null, [{ address: '10.0.0.1', family: 4 }]);
    else if (name === 'unknown') answer(new Error('no such name'), []);
  });
  const [silent, unknown, known] = ['/dns4/silent/tcp/1', '/dns4/unknown/tcp/1', '/dns4/known/tcp/1'];
  const plain = '/ip4/10.0.0.2/tcp/1';
  expect(await withoutUnknownNames([silent, unknown, known, plain], names)).toEqual([known, plain]);
  expect(await withoutUnknownNames([unknown, unknown], names)).toEqual([unknown, unknown]);
});
