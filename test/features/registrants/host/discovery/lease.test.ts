import { describe, expect, test } from 'vitest';
import { registrantErrors } from '../../../../../node/features/registrants/codes.ts';
import { Lease } from '../../../../../node/features/registrants/host/discovery/lease.ts';
import type { Outcome } from '../../../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../../../node/kernel/model/errors.ts';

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
const own = { id: 'worker-1', name: 'worker', source: 'discovered', state: 'active' };

/** A lease at a cluster that has one record for the address. `renew` and `end` return the operations that they caused. */
function open() {
  const cluster = { record: own };
  const asked: string[] = [];
  const lease = new Lease(async (operation) => {
    asked.push(operation.type);
    const { registrant = cluster.record.id } = operation as { registrant?: string };
    if (registrant !== cluster.record.id) return refusal(registrantErrors.registrantUnknown({ registrant }));
    if (operation.type === 'deregister') cluster.record = own;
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
    cluster.record = { id: 'worker-2', name: 'own', source: 'registered', state: 'active' };
    expect(await renew()).toEqual(['heartbeat', 'register', 'registrants']);
    expect([await renew(), await end()]).toEqual([['registrants'], []]);
    expect([lease.registrant, lease.problem]).toEqual(['worker-2', undefined]);
  });

  test('the record of the container that had the address before is left to expire', async () => {
    const { cluster, lease, renew, end } = open();
    cluster.record = { ...own, id: 'former-1', name: 'former' };
    expect([await renew(), await renew(), await end()]).toEqual([['register', 'registrants'], ['registrants'], []]);
    expect([lease.registrant, lease.problem]).toEqual([undefined, 'its address still belongs to former-1']);
    cluster.record = { ...cluster.record, state: 'inactive' };
    expect(await renew()).toContain('register');
    cluster.record = own;
    expect(await renew()).toEqual(['registrants', 'register', 'heartbeat']);
    expect([lease.registrant, lease.problem]).toEqual(['worker-1', undefined]);
  });

  test('a container that the engine shows replaces the record of a scan', async () => {
    const { cluster, lease, renew } = open();
    cluster.record = { ...own, id: 'scan-1', name: '192.0.2.9-8001', source: 'scanned' };
    expect(await renew()).toEqual(['register', 'deregister', 'register', 'heartbeat']);
    expect([lease.registrant, lease.problem]).toEqual(['worker-1', undefined]);
  });

  test('a record that stays unconfirmed is registered again, as a scan may have taken its address', async () => {
    const { cluster, renew } = open();
    await renew();
    cluster.record = { ...own, state: 'registering' };
    const asked: string[] = [];
    for (let round = 0; round < 10; round++) asked.push(...(await renew()));
    expect(asked.filter((type) => type === 'register')).toHaveLength(1);
  });

  test('a scan does not keep the record of a discovered container alive', async () => {
    const { lease, renew } = open();
    const scanned = { name: '192.0.2.9-8001', source: 'scanned' };
    expect([await renew(scanned), await renew(scanned)]).toEqual([['register', 'registrants'], ['registrants']]);
    expect([lease.registrant, lease.problem]).toEqual(['worker-1', undefined]);
  });

  test('an invalid description is a reason, and does not reach the cluster', async () => {
    const { lease, renew } = open();
    expect(await renew({ capabilities: ['\u001b[2J'] })).toEqual([]);
    expect(lease.problem).toContain('list of capabilities');
  });
});
