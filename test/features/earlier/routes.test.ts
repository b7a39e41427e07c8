import { describe, expect, it } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import type { FoundProgram } from '../../../node/features/registrants/discovery.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { register, startContainer } from '../../fixtures/container.ts';
import { EarlierNode } from './earlier-node.ts';

const gib = 1024 ** 3;
const time = expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}$/);

const program = (id: string, more: Partial<FoundProgram>): FoundProgram => ({
  id,
  name: id,
  image: 'agent:1',
  url: null,
  usable: true,
  reason: null,
  registrant: null,
  capabilities: [],
  resources: {},
  labels: {},
  networks: { trading: { ip_address: '10.0.0.7', gateway: '10.0.0.1', mac_address: '02:42' } },
  score: 100,
  found_ms: 0,
  checked_ms: 1,
  ...more,
});
const found = [
  program('well', { labels: { 'autogen.agent.type': 'risk' } }),
  program('sick', { score: 50, capabilities: ['storage'] }),
];

const at = new EarlierNode({
  discovery: {
    view: () => ({ running: true, places: [], last_scan_ms: 0, found }),
    scan: async () => {},
  },
});
const get = async (path: string) => (await at.send('GET', path)).body;

const resources = { cpu_count: 4, memory_limit: 2 * gib };
const add = (name: string, more = {}) =>
  register(at.cluster, name, { protocol: 'earlier', capabilities: ['agent_runner'], resources, ...more });
const agentIn = (name: string, container: string) =>
  at.cluster.deploy(name, {
    agent_type: 'far',
    runtime: 'remote',
    protocol: 'earlier',
    preferred_container: container,
  });
const agents = async () => (await at.cluster.call('GET', '/agents')).agents;
let plain: Awaited<ReturnType<typeof add>>;
let gpu: typeof plain;
let large: typeof plain;

/** Three active containers with three agents, and an inactive one. */
async function populate(): Promise<void> {
  const gone = await add('gone', { resources: { memory_limit: 64 * gib }, lease_ms: 5_000 });
  gone.close();
  await at.cluster.until(async () => (await at.cluster.call('GET', '/registrants/gone')).state === 'inactive');
  plain = await add('plain');
  gpu = await add('gpu', { capabilities: ['agent_runner', 'gpu_compute'] });
  large = await add('large', { resources: { cpu_count: 8, memory_limit: 8 * gib } });
  await agentIn('risk-1', plain.id);
  await agentIn('risk-2', plain.id);
  await agentIn('trading-1', gpu.id);
  await at.cluster.call('POST', `/registrants/${plain.id}/heartbeat`, { score: 40, load: { memory_percent: 30 } });
}

describe('containers', () => {
  it('a record has all fields, and the figures of a heartbeat beside what was registered (fault 13)', async () => {
    await populate();
    expect(await get(`/containers/${plain.id}`)).toEqual({
      container_id: plain.id,
      container_name: 'plain',
      host_address: '127.0.0.1',
      api_endpoint: plain.url,
      capabilities: ['agent_runner'],
      resources: { cpu_count: 4, memory_limit: 2 * gib, memory_percent: 30 },
      metadata: {},
      registered_at: time,
      last_heartbeat: time,
      status: 'active',
      health_score: 40,
      id: plain.id,
      name: 'plain',
      image: 'unknown',
      discovered_at: time,
      last_health_check: time,
      agent_type: 'unknown',
      agent_port: `${plain.port}`,
      registration_method: 'registered',
      network_info: '{"host_address":"127.0.0.1"}',
      labels: '{}',
      deployed_agents: ['risk-1', 'risk-2'],
    });
    expect((await at.send('GET', '/containers/plain')).status).toBe(404);
  });

  it('inactive containers are listed on request', async () => {
    await populate();
    const statuses = async (query: string) => (await get(`/containers${query}`)).map(({ status }: never) => status);
    expect((await statuses('')).sort()).toEqual(['ContainerStatus.ACTIVE', 'ContainerStatus.ACTIVE', 'active']);
    expect(await statuses('?include_inactive=True')).toContain('terminated');
    expect((await at.send('GET', '/containers?include_inactive=perhaps')).status).toBe(422);
  });

  it('a registration has port 8001 by default, ignores unknown fields, and keeps metadata as data (fault 9)', async () => {
    const [resources, metadata] = [{ cpu_count: 4, gpu_available: true }, { metrics: 'process.exit(1)' }];
    const body = { container_name: 'a', host_address: '127.0.0.1', resources, metadata, capabilities: null, odd: 1 };
    // No node is to probe that port.
    at.node.intercepts.register = () => errors.leaderUnknown({});
    await at.send('POST', '/containers/register', body);
    expect(at.node.askedFor('register')).toMatchObject([{ registration: { url: 'http://127.0.0.1:8001' } }]);
    at.node.intercepts = {};
    const { port } = await startContainer({ '/health': { agent_id: 'a' } });
    expect((await at.send('POST', '/containers/register', { ...body, api_port: port })).body).toMatchObject({
      success: true,
    });
    const [record] = await get('/containers');
    expect([record.resources, record.metadata]).toEqual([resources, metadata]);
  });

  it.each([
    ['/containers/register', { container_name: 'a', host_address: 'a/b?' }, ['body', 'host_address']],
    ['/containers/register', '{"container_name"', ['body']],
    ['/containers/a/heartbeat', { container_id: 'a', health_score: 101 }, ['body', 'health_score']],
    ['/agents/deploy', { agent_type: 'a', constraints: { min_cpu: 'many' } }, ['body', 'constraints', 'min_cpu']],
    ['/communication/message?source_container=a&message_type=query', {}, ['query', 'target_container']],
  ])('%s refuses %j with 422', async (path, body, loc) => {
    expect(await at.send('POST', path, body)).toMatchObject({ status: 422, body: { detail: [{ loc }] } });
  });

  it('an unknown container gets 403 for its heartbeat, and 404 for its deletion', async () => {
    expect((await at.send('POST', '/containers/a/heartbeat', { container_id: 'a', health_score: '99' })).status).toBe(
      403,
    );
    expect((await at.send('DELETE', '/containers/a')).status).toBe(404);
  });
});

describe('agents', () => {
  const deploy = (body: object) => at.send('POST', '/agents/deploy', { agent_type: 'trading', ...body });
  const deployed = () => at.node.askedFor('deploy').at(-1) ?? expect.unreachable();
  const deploymentAt = ({ calls }: typeof plain) => calls.findLast(({ path }) => path === '/agents/deploy')?.body;

  it("a deployment answers with the container's own answer", async () => {
    const { id } = await add('plain');
    expect((await deploy({})).body).toEqual({
      success: true,
      agent_id: expect.stringMatching(/^trading-\d{14}-\d{4}$/),
      container_id: id,
      container_name: 'plain',
      deployment_details: { success: true, ok: 1 },
    });
  });

  it('each strategy of the earlier system becomes one of Conclave, and may prefer a container', async () => {
    await populate();
    await at.cluster.call('POST', `/registrants/${plain.id}/heartbeat`, { score: 100 });
    for (const [body, strategy, preferred] of [
      [{ deployment_strategy: 'round_robin' }, 'round_robin', undefined],
      [{ deployment_strategy: 'resource_optimal' }, 'resource_optimal', undefined],
      [{ deployment_strategy: 'resource_based' }, 'least_loaded', large],
      [{ deployment_strategy: 'capability_based' }, 'least_loaded', gpu],
      [{ deployment_strategy: 'affinity_based', agent_type: 'risk' }, 'affinity_based', plain],
      [{ deployment_strategy: 'capability_based', agent_type: 'risk' }, 'least_loaded', undefined],
      [{ deployment_strategy: 'capability_based', constraints: { min_cpu: 8 } }, 'least_loaded', undefined],
      [{ preferred_container: 'long-gone' }, 'least_loaded', undefined],
      [{ resource_requirements: { preferred_gpu: true } }, 'least_loaded', gpu],
      [{ deployment_strategy: 'resource_based', preferred_container: 'plain' }, 'least_loaded', plain],
    ] as const) {
      const answer = await deploy(body);
      const placed = { strategy, ...(preferred && { container: preferred.id }) };
      expect(await at.cluster.agent(answer.body.agent_id), JSON.stringify(body)).toMatchObject(placed);
      expect(deployed().preferredContainer).toBe(preferred?.id);
    }
  });

  it('constraints become required capabilities, and other keys are ignored', async () => {
    const constraints = { min_cpu: 0.5, required_capabilities: ['a'], require_capability: 'b', zone: 'x' };
    await add('plain', { capabilities: ['agent_runner', 'a', 'b'] });
    await deploy({ constraints, resource_requirements: { min_memory: gib } });
    expect((await agents())[0].capabilities).toEqual([
      'agent_runner',
      'a',
      'b',
      'millicores>=500',
      `memory_bytes>=${gib}`,
    ]);
  });

  it('long numbers reach the container with all their digits', async () => {
    const container = await add('plain');
    const fields = '"agent_config":{"account":1234567890123456789},"resource_requirements":{"min_cpu":2.0}';
    expect((await at.send('POST', '/agents/deploy', `{"agent_type":"a",${fields}}`)).status).toBe(200);
    expect(deploymentAt(container)).toContain(fields);
    expect((await agents())[0].capabilities).toContain('millicores>=2000');
  });

  it('too little free memory is refused with 400, and an unknown strategy with 500', async () => {
    await add('plain');
    const hungry = { deployment_strategy: 'resource_based', resource_requirements: { memory: 9 * gib } };
    expect((await deploy(hungry)).status).toBe(400);
    expect((await deploy({ deployment_strategy: 'x' })).status).toBe(500);
  });

  it('an agent that does not start is deleted, and its deployment is refused (fault 12)', async () => {
    (await add('plain')).answers['/agents/deploy'] = { success: false, error: 'no room' };
    expect(await deploy({})).toMatchObject({ status: 400, body: { detail: expect.stringContaining('no room') } });
    expect(await agents()).toEqual([]);
  });

  it('an agent whose start cannot be read is deleted, so that the client may deploy again', async () => {
    await add('plain');
    at.node.intercepts.agent = () => errors.leaderUnknown({});
    expect((await deploy({})).status).toBe(503);
    expect(await agents()).toEqual([]);
  });

  it('the error names an agent that could not be deleted', async () => {
    await add('plain');
    at.node.intercepts.agent = at.node.intercepts.delete = () => errors.leaderUnknown({});
    const { status, body } = await deploy({});
    expect([status, body.detail]).toEqual([504, expect.stringContaining(`delete ${deployed().name}`)]);
    expect(body.detail).not.toContain('Nothing was changed');
  });

  it('the error names an agent whose deployment has no known outcome', async () => {
    at.node.intercepts.deploy = () => errors.outcomeUnknown({ what: 'command' });
    const { status, body } = await deploy({});
    expect([status, body.detail]).toEqual([504, expect.stringContaining(`delete ${deployed().name}`)]);
  });

  it('an agent that runs is a success, even if its state cannot be read', async () => {
    await add('plain');
    at.node.intercepts.state = ({ agent }) => errors.agentNotReady({ agent });
    expect(await deploy({})).toMatchObject({ status: 200, body: { deployment_details: { success: true } } });
  });

  const migrate = (body: object) => at.send('POST', '/agents/a/migrate', { agent_id: 'a', ...body });
  const checkpointTasks = () => at.node.askedFor('task').map(({ payload }) => JSON.parse(fromBytes(payload)));

  it('a migration counts only when the agent answers in its new container (fault 12)', async () => {
    const [from, to] = [await add('plain'), await add('large')];
    await agentIn('a', from.id);
    const moved = await migrate({ preserve_state: false });
    expect(moved.body).toEqual({ success: true, from_container: from.id, to_container: to.id });
    expect(checkpointTasks()).toEqual(['conclave:drop-state']);
    expect((await migrate({ agent_id: 'b' })).status).toBe(400);
    at.node.intercepts.migrate = async (_, real) => ({ agent: { ...(await real()).agent, status: 'recovering' } });
    expect((await migrate({})).status).toBe(400);
  });

  it.each([
    ['unknown', ['plain', 'gpu'], []],
    ['plain', ['plain', 'gpu'], []],
    [undefined, ['plain'], []],
    ['gpu', ['plain', 'gpu'], ['conclave:drop-state', 'conclave:fetch-state']],
    [undefined, ['plain', 'gpu'], ['conclave:drop-state', 'conclave:fetch-state']],
  ])('a refused migration to %s keeps the state, where %j can take the agent', async (target, fitting, tasks) => {
    for (const name of fitting) await add(name);
    await agentIn('a', 'plain');
    at.node.intercepts.migrate = ({ agent }) => agentErrors.containerNotEligible({ agent, reason: 'it is full' });
    expect((await migrate({ preserve_state: false, target_container_id: target })).status).toBe(400);
    expect(checkpointTasks()).toEqual(tasks);
  });

  it('deployments name their containers', async () => {
    await populate();
    expect(await get('/agents/deployments')).toEqual({ 'risk-1': plain.id, 'risk-2': plain.id, 'trading-1': gpu.id });
    const place = { container_id: gpu.id, container_name: 'gpu', host_address: '127.0.0.1' };
    expect(await get('/agents/trading-1/deployment')).toEqual({
      agent_id: 'trading-1',
      ...place,
      deployment_time: 'N/A',
    });
    expect((await at.send('GET', '/agents/other/deployment')).status).toBe(404);
  });
});

describe('the cluster', () => {
  it('the status has all parts', async () => {
    await populate();
    const count = expect.any(Number);
    expect(await get('/status?validate_health=false')).toEqual({
      status: 'operational',
      timestamp: time,
      cluster: {
        total_containers: 4,
        registered_containers: 3,
        active_containers: 3,
        inactive_containers: 1,
        total_cpu_cores: 16,
        total_memory_bytes: 12 * gib,
        capability_distribution: { agent_runner: 3, gpu_compute: 1 },
        cluster_health: 'degraded',
        timestamp: time,
      },
      discovery: {
        known_containers: 2,
        discovery_interval: 30,
        health_check_interval: 15,
        discovery_running: true,
        is_running: true,
        health_monitoring_running: true,
        last_scan_time: time,
      },
      communication: {
        active_containers: 3,
        message_stats: { sent: count, received: count, routed: count, failed: count },
        subscriptions: expect.any(Object),
        encryption_enabled: false,
        timestamp: time,
      },
      deployments: { total_agents: 3, agent_distribution: { [plain.id]: 2, [gpu.id]: 1, [large.id]: 0 } },
    });
    expect((await get('/status')).communication).toMatchObject({
      validated_clusters: count,
      validation_timestamp: time,
    });
  });

  it('the health check counts a score of 50 or less as unhealthy, and an unknown action is refused', async () => {
    await populate();
    const act = (action: string) => at.send('POST', '/actions', { action });
    const status = { healthy: 2, unhealthy: 1, total: 3 };
    expect((await act('health_check')).body).toEqual({ action: 'health_check', status, timestamp: time });
    expect((await act('explode')).status).toBe(400);
  });

  it.each([
    ['', ['well']],
    ['?healthy_only=false', ['well', 'sick']],
    ['?container_type=risk&healthy_only=false', ['well']],
    ['?container_type=risk&capability=storage', ['sick']],
  ])('the discovered containers with the query "%s" are %j', async (query, ids) => {
    const network_info = { trading: { ip_address: '10.0.0.7', gateway: '10.0.0.1', mac_address: '02:42' } };
    expect(await get(`/discovery/containers${query}`)).toMatchObject(ids.map((id) => ({ id, network_info })));
  });
});
