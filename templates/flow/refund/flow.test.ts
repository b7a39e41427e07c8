import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import refund from './flow.ts';
import { startNode } from './local-node.ts';

const { conclave, stop } = await startNode(import.meta.dirname);
after(stop);

/** Waits until the run asks its question. */
async function approvalOf(run: { id: string }) {
  for (let attempt = 0; attempt < 600; attempt++) {
    const { approvals } = await conclave.approvals({ flow: refund, run: run.id });
    if (approvals[0]) return approvals[0];
    await setTimeout(100);
  }
  throw new Error(`The run ${run.id} asks for no approval.`);
}

test('pays an approved refund', async () => {
  const run = await conclave.start(refund, { amount: 40 });
  const approval = await approvalOf(run);
  await conclave.approve(approval.id);
  const { ticket, paid } = await run.result();
  assert.equal(approval.question, `Refund 40 for ticket ${ticket}?`);
  assert.equal(paid, 40);
});

test('pays nothing for a rejected refund', async () => {
  const run = await conclave.start(refund, { amount: 40 });
  await conclave.reject((await approvalOf(run)).id);
  assert.equal((await run.result()).paid, 0);
});
