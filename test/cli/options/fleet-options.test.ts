import { expect, test } from 'vitest';
import { joinAddressOf } from '../../../node/cli/options/fleet-options.ts';

test.each([
  ['host-1.example:7100', { host: 'host-1.example', port: 7_100 }],
  ['10.0.0.5', { host: '10.0.0.5', port: 7_000 }],
  ['[fd00::5]:7001', { host: 'fd00::5', port: 7_001 }],
])('the join address %s is taken', (text, address) => {
  expect(joinAddressOf(text)).toEqual(address);
});

test.each([
  '',
  ':7000',
  '7000',
  '0.0.0.0:7000',
  '[::]:7000',
  'host:0',
  'host:65536',
  '10.0.0:7000',
  'http://host:7000',
  'fd00::5',
])('the join address "%s" is refused', (text) => {
  expect(() => joinAddressOf(text)).toThrow('Give ');
});
