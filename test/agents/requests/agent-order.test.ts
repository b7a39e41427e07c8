import { expect, it, vi } from 'vitest';
import type { AgentRecord } from '../../../node/agents/registry/agent-table.ts';
import { AgentOrder } from '../../../node/agents/requests/agent-order.ts';
import { pageOf } from '../../../node/kernel/rpc/page.ts';
import { Random } from '../../../sim/engine/random.ts';

const record = {} as AgentRecord;

it('a page is that of the sorted list, while agents are created, changed and deleted', () => {
  for (let seed = 0; seed < 4; seed++) {
    const random = new Random(`order ${seed}`);
    const anyId = (): string => `${random.pick(['a', 'B', 'b-', 'b-0'])}${random.below(3_000)}`;
    const order = new AgentOrder();
    const ids = new Set<string>();
    for (let round = 0; round < 25; round++) {
      for (let count = random.pick([0, 10, 3_000]); count > 0; count--) {
        const id = anyId();
        order.update(id, ids.has(id) ? record : undefined, record);
        ids.add(id);
      }
      const prefix = random.chance(0.3) ? random.pick(['a', 'B', 'b-', '']) : anyId();
      for (const id of ids) if (id.startsWith(prefix) && ids.delete(id)) order.update(id, record, undefined);
      const page = { ...(random.chance(0.8) && { after: anyId() }), limit: random.pick([1, 100, 2_500]) };
      expect(order.page(page), `seed ${seed}, round ${round}`).toEqual(pageOf(ids, (id) => id, page));
    }
  }
});

it('a page of 50,000 agents looks at few of them', () => {
  const order = new AgentOrder();
  for (let number = 1; number <= 50_000; number++) order.update(`a-${number}`, undefined, record);
  const page = { after: 'a-30000', limit: 2 };
  const comparisons = vi.spyOn(Intl.Collator.prototype, 'compare', 'get');
  expect(order.page(page)).toEqual(['a-30001', 'a-30002']);
  const count = comparisons.mock.calls.length;
  comparisons.mockRestore();
  expect(count).toBeGreaterThan(0);
  expect(count).toBeLessThan(5_000);
});
