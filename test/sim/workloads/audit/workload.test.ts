import { expect, test } from 'vitest';
import { archiveName } from '../../../../node/features/observability/audit-archive.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { archiveProgram } from '../../../../sim/workloads/audit/workload.ts';

const plan = calmPlan('audit', { nodes: 1, faultsMs: 5_000, workload: { agents: 1, clients: 0 }, auditBuffer: 4 });

/** An archive whose batches pass through `change`. */
const changed = (change: (batch: number[][]) => unknown[]): Program => ({
  start(context, state) {
    const running = archiveProgram.start(context, state);
    const payloadOf = (given: Uint8Array) => toBytes(JSON.stringify(change(JSON.parse(fromBytes(given)))));
    return { ...running, handle: (payload, ...rest) => running.handle(payloadOf(payload), ...rest) };
  },
});

const violationWith = (program: Program) =>
  new Simulation(plan, { programs: { [archiveName]: program } }).verdict().violation;

test('the production archive passes', () => {
  expect(violationWith(archiveProgram)).toBeUndefined();
});

test('an archive that leaves a change out is a violation', () => {
  expect(violationWith(changed((batch) => batch.slice(1)))).toMatchObject({
    checker: 'eventually-audited',
    what: expect.stringContaining('lacks write-'),
  });
});

test('an archive that stores a change under two ids is a violation', () => {
  const doubling = changed((batch) => batch.flatMap((change) => [change, change.with(1, 0)]));
  expect(violationWith(doubling)?.what).toContain('twice');
});
