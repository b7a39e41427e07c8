import type { RegistrantView } from '../../../node/features/registrants/registrant.ts';

/** An active registrant, except for what `more` changes. */
export const registrantView = (more: Partial<RegistrantView> = {}): RegistrantView => ({
  id: 'worker-7',
  name: 'worker',
  url: 'http://10.0.0.7:8001',
  protocol: 'conclave',
  source: 'registered',
  capabilities: ['gpu'],
  resources: { cpu_count: 4, memory_limit: 2 * 1024 ** 3 },
  metadata: {},
  leaseMs: 15_000,
  owner: 'operator',
  via: ['n1'],
  viaNames: ['node-1'],
  state: 'active',
  reason: '',
  since: 8,
  sinceMs: 2_000,
  registeredMs: 1_000,
  agents: [],
  ...more,
});
