import { describe, expect, test } from 'vitest';
import type { Outcome } from '../../../node/core/interface/operation.ts';
import { errors, refusal } from '../../../node/core/model/errors.ts';
import { Lease } from '../../../node/runtime/discovery/lease.ts';

const found = {
  name: 'worker',
  url: 'http://192.0.2.9:8001',
  protocol: 'conclave',
  source: 'discovered',
  capabilities: [] as string[],
  resources: {},
  metadata: {},
} as const;
const load = { score: 100, load: {} };

/** A lease at a cluster that has one record for the address. `renew` and `end` return the operations that they caused. */
function open() {
  const cluster = { record: { id: 'worker-1', source: 'discovered', state: 'active' } };
  const asked: string[] = [];
  const lease = new Lease(async (operation) => {
    asked.push(operation.type);
    const { registrant = cluster.record.id } = operation as { registrant?: string };
    if (registrant !== cluster.record.id) return refusal(errors.registrantUnknown({ registrant }));
    return { ok: true, result: cluster.record } as unknown as Outcome;
  });
  const renew = (more = {}) => lease.renew({ ...found, ...more }, load).then(() => asked.splice(0));
  return { cluster, lease, renew, end: () => lease.end().then(() => asked.splice(0)) };
}

describe('the lease of a found program', () => {
  test('it is registered again only when it can do something else', async () => {
    const { renew, end } = open();
    expect(await renew()).toEqual(['register', 'heartbeat']);
    expect(await renew()).toEqual(['heartbeat']);
    expect(await renew({ capabilities: ['gpu'] })).toContain('register');
    expect(await end()).toEqual(['deregister']);
  });

  test('a program that has registered by itself is neither kept alive nor deregistered', async () => {
    const { cluster, lease, renew, end } = open();
    await renew();
    cluster.record = { id: 'worker-2', source: 'registered', state: 'active' };
    expect(await renew()).toEqual(['heartbeat', 'register', 'registrants']);
    expect([await renew(), await end()]).toEqual([['registrants'], []]);
    expect([lease.registrant, lease.problem]).toEqual(['worker-2', undefined]);
  });

  test('an invalid description is a reason, and does not reach the cluster', async () => {
    const { lease, renew } = open();
    expect(await renew({ capabilities: ['\u001b[2J'] })).toEqual([]);
    expect(lease.problem).toContain('list of capabilities');
  });
});
