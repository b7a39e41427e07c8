import { expect, test } from 'vitest';
import { SitesApart } from '../../../../../sim/checkers/anytime/sites/sites-apart.ts';
import { bytes } from '../../planted.ts';

test('anytime-sites-apart finds a frame that names another site, and accepts one that names its own', () => {
  const site = new SitesApart(['eu-1', 'us-1']).at('eu-1');
  const receives = (text: string) => () => site.happened?.('a1', { type: 'linkFrame', link: 'l', bytes: bytes(text) });
  expect(receives('{"group":"eu-1-red"}')).not.toThrow();
  expect(receives('{"send":{"to":"us-1-envoy-1"}}')).not.toThrow();
  expect(receives('{"group":"us-1-red"}')).toThrow('a1 of eu-1 got a frame about us-1');
});
