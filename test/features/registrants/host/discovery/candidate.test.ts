import { describe, expect, test } from 'vitest';
import { candidateOf } from '../../../../../node/features/registrants/host/discovery/candidate.ts';

const capable = { 'autogen.agent.capable': 'true' };
const listed = {
  Id: 'a'.repeat(64),
  Names: ['/other/link', '/worker'],
  Image: 'worker:1',
  State: 'running',
  Status: 'Up 2 seconds',
  Labels: capable,
  NetworkSettings: { Networks: { other: { IPAddress: '198.51.100.9' }, trading: { IPAddress: '192.0.2.9' } } },
};
const described = (more: object, inspected = {}) => candidateOf({ ...listed, ...more }, inspected, ['trading']);

describe('a container as its engine describes it', () => {
  test('the port comes from the label, the variable, the only exposed port, or is 8001', () => {
    const ExposedPorts = { '9003/tcp': {}, '53/udp': {} };
    const Config = { Env: ['AGENT_PORT=9002'], ExposedPorts };
    const urls = [
      described({ Labels: { ...capable, 'conclave.agent.port': '9001' } }, { Config }),
      described({}, { Config }),
      described({}, { Config: { ExposedPorts } }),
      described({}),
    ].map(({ url }) => url);
    expect(urls).toEqual([9001, 9002, 9003, 8001].map((port) => `http://192.0.2.9:${port}`));
  });

  test('capabilities and limits come from its label and its settings', () => {
    const HostConfig = { Memory: 2 ** 34, NanoCpus: 1.5e9, DeviceRequests: [{ Capabilities: [['gpu']] }] };
    const Labels = { ...capable, 'conclave.agent.capabilities': 'risk, fx' };
    expect(described({ Labels }, { HostConfig, Mounts: [{ Destination: '/data' }] })).toMatchObject({
      name: 'worker',
      capabilities: ['risk', 'fx', 'gpu_compute', 'high_memory', 'storage'],
      resources: { cpu_count: 1.5, memory_limit: 2 ** 34 },
    });
  });

  test.each([
    [{ Labels: {} }, 'lacks the label'],
    [{ Labels: { ...capable, 'conclave.cluster': 'desk' } }, 'is a node of the cluster "desk"'],
    [{ State: 'paused' }, 'it is paused'],
    [{ Status: 'Up 1 minute (unhealthy)' }, 'health check of its image fails'],
    [{ NetworkSettings: { Networks: { trading: { IPAddress: '' } } } }, 'no address of its own'],
    [{ Labels: { ...capable, 'conclave.agent.port': '80@elsewhere' } }, 'no number from 1 to 65535'],
  ])('%j is not called, and the reason says why', (more, reason) => {
    expect(described(more)).toMatchObject({ url: undefined, obstacle: expect.stringContaining(reason) });
  });
});
