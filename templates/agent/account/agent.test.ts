import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testAgent } from 'conclave/testing';
import account from './agent.ts';

test('keeps its total through a crash', async () => {
  const agent = await testAgent(account);
  await agent.task({ add: 2 });
  await agent.recover();
  const { result } = await agent.task({ add: 3 });
  assert.equal(result, 5);
});

test('refuses what is not a number, and keeps its state', async () => {
  const agent = await testAgent(account);
  await assert.rejects(agent.task({ add: Number.NaN }), { message: 'add must be a number' });
  assert.deepEqual(await agent.state(), { total: 0 });
});
