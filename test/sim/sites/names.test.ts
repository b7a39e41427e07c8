import { expect, test } from 'vitest';
import { deployAt, Roaming, task } from './roaming.ts';

test("a site's agent gets its name as soon as that is free at home", () => {
  const roaming = new Roaming('freed', { nodes: 1 });
  const { home, site, sites } = roaming;
  roaming.deploy('envoy-1');
  deployAt(roaming, 'eu-1');
  sites.runFor(3_000);
  home.result({ type: 'delete', agent: 'envoy-1' });
  sites.poll(() => home.ask(task('envoy-1', 1)).ok, 10_000);
  expect(roaming.state('envoy-1', site).counts).toEqual({ 1: 1 });
});
