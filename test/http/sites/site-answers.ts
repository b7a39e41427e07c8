import {
  allowanceDefault,
  type DirectiveView,
  type HomeView,
  type SiteView,
} from '../../../node/features/sites/model.ts';

const sinceMs = Date.UTC(2026, 0, 2, 3, 4, 5);

export const directiveView = (changes: Partial<DirectiveView> = {}): DirectiveView => ({
  id: 'start@7',
  number: 1,
  kind: 'deploy',
  text: 'deploy 1 of type worker as worker',
  index: 7,
  acceptedMs: sinceMs,
  outcome: 'applied',
  ...changes,
});

export const siteView = (changes: Partial<SiteView> = {}): SiteView => ({
  name: 'eu-1',
  id: 's1',
  cluster: 'c2',
  invitedBy: 'ada',
  expiresMs: sinceMs,
  state: 'connected',
  sinceMs,
  via: 'node-1',
  status: {
    nodes: [{ name: 'edge-1', isAlive: true }],
    agents: [
      { id: 'worker-1', type: 'worker', status: 'active', node: 'edge-1', epoch: 9, version: 1, group: 'worker' },
    ],
    groups: [{ group: 'worker', type: 'worker', replicas: 1 }],
    allow: allowanceDefault,
  },
  load: { cpu: 0.25, memoryBytes: 80 * 1024 * 1024, tasksPerS: 3, queueDepth: 0 },
  pending: 0,
  intents: [directiveView()],
  ...changes,
});

export const homeView = (changes: Partial<HomeView> = {}): HomeView => ({
  site: 'eu-1',
  siteId: 's1',
  cluster: 'c0',
  state: 'connected',
  sinceMs,
  addresses: ['127.0.0.1:1'],
  allow: allowanceDefault,
  cursor: 1,
  agents: ['worker-1'],
  eventsWaiting: 0,
  lastError: undefined,
  ...changes,
});
