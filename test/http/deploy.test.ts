import { describe, expect, it } from 'vitest';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { counterSource } from '../fixtures/memory-runner.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', {
  variables: {
    CONCLAVE_CAPABILITIES: 'gpu,trading,interpreter:python3,container:talk:1,caf\u00e9',
    CONCLAVE_SITE: 'Z\u00fcrich',
  },
});
const deploy = (body: object) => served.json('POST', '/agents/deploy', body);
const hasCode = async (type: string, code: object) => (await served.json('POST', `/types/${type}/compare`, code)).same;

describe('deploy', () => {
  it('deploy accepts the body of the earlier system unchanged', async () => {
    const answer = await served.send('POST', '/agents/deploy', {
      agent_type: 'counter',
      deployment_strategy: 'least_loaded',
    });
    expect(answer.statusCode).toBe(201);
    const agent = { id: 'counter-1', type: 'counter', strategy: 'least_loaded', capabilities: [], holders_wanted: 3 };
    expect(answer.json()).toMatchObject({ agent, agents: [agent] });
  });

  it('deploy accepts all fields, and ignores unknown ones', async () => {
    const body = {
      agent_type: 'trading',
      deployment_strategy: 'round_robin',
      name: 'desk',
      count: 2,
      holders: 5,
      capabilities: ['gpu'],
      required_capabilities: ['trading', 'gpu'],
      source: counterSource,
      requirements: { cpu_cores: 1 },
      config: {},
    };
    const send = (sent: object) => served.json('POST', '/agents/deploy', sent, { 'idempotency-key': 'once-1' });
    const agent = { type: 'trading', strategy: 'round_robin', capabilities: ['gpu', 'trading'], holders_wanted: 5 };
    const agents = ['desk-1', 'desk-2'].map((id) => ({ id, ...agent }));
    expect([await send(body), await send(body)]).toMatchObject([{ agents }, { agents }]);
    expect((await send({ ...body, count: 3 })).error.code).toBe('idReused');
    expect(await hasCode('trading', { source: counterSource })).toBe(true);
  });

  it('deploy normalises sites and capabilities like nodes do', async () => {
    const affinities = [{ kind: 'site', to: 'Zu\u0308rich', required: true }];
    const capabilities = ['cafe\u0301', 'caf\u00e9'];
    const { agent } = await deploy({ agent_type: 'counter', capabilities, constraints: { affinities } });
    const group = await served.json('PUT', '/groups/web', {
      type: 'counter',
      replicas: 1,
      capabilities,
      constraints: { affinities },
    });
    const named = { capabilities: ['caf\u00e9'], constraints: { affinities: [{ kind: 'site', to: 'Z\u00fcrich' }] } };
    expect([agent, group]).toMatchObject([named, named]);
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'counter', capabilities: ['g\npu'] });
    expect([answer.statusCode, answer.json().error.message]).toEqual([
      400,
      expect.stringMatching(/"g\\npu".*has a line break/),
    ]);
  });

  it('deploy ignores keys that every JavaScript object has', async () => {
    const body = '{"agent_type":"counter","__proto__":{"count":2},"constructor":{"prototype":{"holders":1}}}';
    const answer = await served.send('POST', '/agents/deploy', body, { 'content-type': 'application/json' });
    expect([answer.statusCode, answer.json().agents.length]).toEqual([201, 1]);
    expect(answer.json().agent.holders_wanted).toBe(3);
  });

  it('deploy adds the code of a built-in type unless the request has its own', async () => {
    await served.cluster.deploy('builtin');
    expect(await served.cluster.task('builtin', { add: 1 })).toEqual({ totalCount: 1 });
    const other = await MemoryCluster.start();
    await other.deploy('own', {
      source: `export default { init: () => 0, handle: () => ({ state: 0, result: 'mine' }) }`,
    });
    expect(await other.task('own', {})).toBe('mine');
    // The built-in code does not replace that of an existing type.
    await other.deploy('next');
    expect(await other.task('next', {})).toBe('mine');
  });

  it('deploy accepts the interpreter of a process, and refuses invalid ones', async () => {
    const body = { agent_type: 'talk', runtime: 'process', interpreter: 'python3', source: 'run()' };
    expect((await served.send('POST', '/agents/deploy', body)).statusCode).toBe(201);
    expect((await served.json('GET', '/types/talk')).runtime).toContain('python3');
    expect(await hasCode('talk', { runtime: 'process', interpreter: 'python3', source: 'run()' })).toBe(true);
    const wrong = [
      { ...body, runtime: 'worker' },
      { ...body, runtime: undefined },
      { ...body, interpreter: undefined },
      { ...body, source: undefined },
      { ...body, runtime: 'container' },
      { ...body, interpreter: '/bin/sh' },
      { ...body, interpreter: '../sh' },
    ];
    for (const one of wrong) {
      const answer = await served.send('POST', '/agents/deploy', one);
      expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    }
    expect((await served.json('GET', '/agents')).agents).toHaveLength(1);
  });

  it('deploy accepts a container in place of code, and names the field of a forbidden one', async () => {
    const container = { image: 'talk:1', memory_mb: 64 };
    const body = { agent_type: 'counter', runtime: 'container', container };
    expect((await served.send('POST', '/agents/deploy', body)).statusCode).toBe(201);
    // The node has code for a type of that name, which must not be used here.
    expect(await hasCode('counter', { runtime: 'container', container: { ...container, cpus: 1, pids: 64 } })).toBe(
      true,
    );
    expect(await hasCode('counter', { runtime: 'container', container: { image: 'talk:1' } })).toBe(false);
    for (const [field, value] of [
      ['privileged', true],
      ['mounts', ['/:/host']],
      ['network', 'host'],
      ['cap_add', ['ALL']],
      ['devices', []],
      ['memory_mb', 1e9],
      ['pids', -1],
      ['env', { LD_PRELOAD: '/x' }],
      ['image', '../x'],
    ] as const) {
      const answer = await served.send('POST', '/agents/deploy', {
        ...body,
        container: { ...container, [field]: value },
      });
      expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
      expect(answer.json().error.message).toMatch(new RegExp(`in "container": ${field}: `));
    }
    const unclear = [
      { ...body, runtime: undefined },
      { ...body, runtime: 'worker' },
      { ...body, runtime: 'process', interpreter: 'python3', source: 'x()' },
      { ...body, source: 'x()' },
      { ...body, interpreter: 'python3' },
      { ...body, container: undefined },
      { ...body, container: null },
    ];
    for (const one of unclear) {
      const answer = await served.send('POST', '/agents/deploy', one);
      expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    }
    expect((await served.json('GET', '/agents')).agents).toHaveLength(1);
  });

  it('deploy refuses a name that is too long to get a number, and an amount that would be rounded', async () => {
    const long = 'x'.repeat(121);
    for (const body of [{ agent_type: long }, { agent_type: 'a', name: long, count: 2 }]) {
      const answer = await served.send('POST', '/agents/deploy', body);
      expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringContaining('is too long')]);
    }
    const sized = (cpu: number) => ({ agent_type: 'counter', name: long, constraints: { resources: { cpu } } });
    expect((await served.send('POST', '/agents/deploy', sized(0.0625))).statusCode).toBe(400);
    expect((await served.send('POST', '/agents/deploy', sized(0.07))).statusCode).toBe(201);
    expect((await served.json('GET', '/agents')).agents).toMatchObject([
      { id: long, constraints: { resources: { cpu: 0.07 } } },
    ]);
  });

  it('deploy accepts whether the agents of a type share threads', async () => {
    await deploy({ agent_type: 'counter', isolation: 'type' });
    expect(served.node.host.node?.state.types.get('counter')).toMatchObject({ isolation: 'type' });
    const wrong = await served.send('POST', '/agents/deploy', { agent_type: 'counter', isolation: 'none' });
    expect([wrong.statusCode, wrong.json().error.code]).toEqual([400, 'bodyMalformed']);
  });

  it('deploy answers an unknown strategy with the known ones', async () => {
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'counter', deployment_strategy: 'best' });
    expect(answer.statusCode).toBe(422);
    expect(answer.json().error).toMatchObject({
      code: 'strategyUnknown',
      details: { strategy: 'best', known: expect.arrayContaining(['round_robin']) },
    });
  });

  it('deploy gives the reason of each node why an agent cannot be placed', async () => {
    await served.cluster.add({});
    const reason = expect.stringContaining('fpga');
    const refusals = served.cluster.nodes.map(({ id, name }) => ({ node: id, name, reason }));
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'counter', capabilities: ['fpga'] });
    expect(answer.statusCode).toBe(422);
    expect(answer.json().error.details).toMatchObject({ agent: 'counter', refusals });
    expect(answer.json().error.message).toMatch(/node-1: .*fpga.*; node-2: .*fpga/);
  });
});
