import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { DirectiveOnce } from '../../../../sim/workloads/sites/checkers/links.ts';
import { namesake } from '../../../../sim/workloads/sites/checkers/sites-checker.ts';
import { Namesakes } from '../../../../sim/workloads/sites/namesakes.ts';
import { SitesOperators } from '../../../../sim/workloads/sites/operators.ts';
import { Sites } from '../../sites.ts';

test.each([
  ['h1 of home', namesake],
  ['a1 of eu-1', `eu-1:${namesake}`],
])('a task that %s runs for its namesake is found', (place, agent) => {
  const { all, home } = new Sites('namesakes', { sites: 1, nodes: 1 }).begin();
  const times = { intentEveryMs: 1, allowanceEveryMs: 1, moveEveryMs: 1, taskEveryMs: 1 };
  const operators = new SitesOperators(all, { nodes: [1], ...times, strikes: [] }, {});
  const request = home.world.request.bind(home.world);
  home.world.request = (node, operation: Operation, done) =>
    request(node, operation.type === 'task' ? { ...operation, agent } : operation, done);
  new Namesakes(all, operators).begin(new DirectiveOnce());
  expect(() => home.world.runFor(30_000)).toThrow(`anytime-right-namesake: ${place}`);
});
