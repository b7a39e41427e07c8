import { expect, test } from 'vitest';
import { MessageSenders } from '../../../node/agents/hosting/hosting.ts';
import { standalone } from '../../../node/agents/model/federation.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';

test("records of an agent's messages are deleted some time after the agent, and never for living agents", () => {
  const context = { nowMs: 0, settings: defaultSettings } as Context;
  const agents = new AgentTable();
  const state = { agents, index: 20 };
  const add = (id: string, created: number): unknown => agents.set(id, { id, created } as AgentRecord);
  add('a', 7);
  add('b', 12);
  let there = ['a:7', 'a:7.15', 'a:x1:7.4096', 'b:8', 'c:9', 'late:31'];
  const forgotten: string[] = [];
  const instance = {
    name: 'receiver',
    isActive: true,
    senders: () => there,
    forgetSender(sender: string) {
      forgotten.push(sender);
      there = there.filter((each) => each !== sender);
    },
  };
  const resting = { ...instance, isActive: false };
  const senders = new MessageSenders(context, Object.assign(state, { federation: standalone }));
  const pass = (ms: number, of = instance): void => {
    for (const endMs = context.nowMs + ms; context.nowMs < endMs; context.nowMs += 10_000) senders.tick(() => [of]);
  };
  pass(defaultSettings.sendersGoneMs - 20_000);
  expect(forgotten).toEqual([]);
  pass(200_000, resting);
  expect(forgotten).toEqual([]);
  // Another host starts to count again.
  pass(2 * defaultSettings.sendersGoneMs);
  expect(forgotten).toEqual(['b:8', 'c:9']);
  agents.delete('a');
  pass(2 * defaultSettings.sendersGoneMs);
  expect(there).toEqual(['late:31']);
});
