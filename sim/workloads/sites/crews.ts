import type { CodeSpec } from '../../../node/agents/model/agent-spec.ts';

/** The types that home orders at its sites, one of each runtime, with their code. All of them count. */
export const crews = {
  crew: { source: 'simulated' },
  'process-crew': { source: 'simulated', interpreter: 'node' },
  'container-crew': { container: { image: 'crew:1', memoryMb: 64, cpus: 0.25, pids: 16 } },
  'remote-crew': { remote: true },
} as const satisfies Record<string, CodeSpec>;

/** What a node needs to host all crews that an owner may allow. */
export const crewNode = {
  capabilities: ['interpreter:node', 'container:crew:1'],
  traits: { labels: [], taints: [], dedicated: [], capacity: { cpu: 4_000 } },
};
