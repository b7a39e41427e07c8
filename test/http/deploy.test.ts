import { describe, expect, it } from 'vitest';
import { errors } from '../../node/kernel/model/errors.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');

describe('deploy', () => {
  it('deploy accepts the body of the earlier system unchanged', async () => {
    const answer = await served.send('POST', '/agents/deploy', {
      agent_type: 'trading',
      deployment_strategy: 'least_loaded',
    });
    expect(answer.statusCode).toBe(201);
    expect(answer.json()).toMatchObject({ agent: { id: 'trading' }, agents: [{ id: 'trading' }] });
    expect(served.node.asked).toEqual([
      { type: 'deploy', agentType: 'trading', count: 1, strategy: 'least_loaded', capabilities: [], holders: 3 },
    ]);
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
      source: 'export default {}',
      requirements: { cpu_cores: 1 },
      config: {},
    };
    const answer = await served.send('POST', '/agents/deploy', body, { 'idempotency-key': 'once-1' });
    expect(answer.json().agents.map(({ id }: { id: string }) => id)).toEqual(['desk-1', 'desk-2']);
    expect(served.node.asked).toEqual([
      {
        type: 'deploy',
        request: 'once-1',
        agentType: 'trading',
        source: 'export default {}',
        name: 'desk',
        count: 2,
        strategy: 'round_robin',
        capabilities: ['gpu', 'trading'],
        holders: 5,
        contentHash: expect.any(Number),
      },
    ]);
  });

  it('deploy normalises sites and capabilities like nodes do', async () => {
    const affinities = [{ kind: 'site', to: 'Zu\u0308rich', required: true }];
    const capabilities = ['cafe\u0301', 'caf\u00e9'];
    await served.send('POST', '/agents/deploy', { agent_type: 'trading', capabilities, constraints: { affinities } });
    await served.send('PUT', '/groups/web', {
      type: 'trading',
      replicas: 1,
      capabilities,
      constraints: { affinities },
    });
    const named = { capabilities: ['caf\u00e9'], constraints: { affinities: [{ kind: 'site', to: 'Z\u00fcrich' }] } };
    expect(served.node.asked).toMatchObject([named, named]);
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'trading', capabilities: ['g\npu'] });
    expect([answer.statusCode, answer.json().error.message]).toEqual([
      400,
      expect.stringMatching(/"g\\npu".*has a line break/),
    ]);
  });

  it('deploy ignores keys that every JavaScript object has', async () => {
    const body = '{"agent_type":"trading","__proto__":{"count":2},"constructor":{"prototype":{"holders":1}}}';
    const answer = await served.send('POST', '/agents/deploy', body, { 'content-type': 'application/json' });
    expect([answer.statusCode, answer.json().agents.length]).toEqual([201, 1]);
    expect(served.node.asked).toMatchObject([{ count: 1, holders: 3 }]);
  });

  it('deploy adds the code of a built-in type unless the request has its own', async () => {
    await served.send('POST', '/agents/deploy', { agent_type: 'counter' });
    await served.send('POST', '/agents/deploy', { agent_type: 'counter', source: 'mine' });
    expect(served.node.asked).toMatchObject([
      { source: 'export default { builtin: true };', builtin: true },
      { source: 'mine' },
    ]);
    expect(served.node.asked[1]).not.toHaveProperty('builtin');
  });

  it('deploy accepts the interpreter of a process, and refuses invalid ones', async () => {
    const body = { agent_type: 'talk', runtime: 'process', interpreter: 'python3', source: 'run()' };
    expect((await served.send('POST', '/agents/deploy', body)).statusCode).toBe(201);
    expect(served.node.asked).toMatchObject([{ type: 'deploy', interpreter: 'python3', source: 'run()' }]);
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
    expect(served.node.asked).toHaveLength(1);
  });

  it('deploy accepts a container in place of code, and names the field of a forbidden one', async () => {
    const container = { image: 'talk:1', memory_mb: 64 };
    const body = { agent_type: 'counter', runtime: 'container', container };
    expect((await served.send('POST', '/agents/deploy', body)).statusCode).toBe(201);
    const { asked } = served.node;
    // The node has code for a type of that name, which must not be used here.
    expect(asked).toMatchObject([{ type: 'deploy', container: { image: 'talk:1', memoryMb: 64, cpus: 1, pids: 64 } }]);
    expect(Object.keys(asked[0] ?? {})).not.toContain('source');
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
    expect(asked).toHaveLength(1);
  });

  it('deploy refuses a name without room for a number, and an amount that would be rounded', async () => {
    const long = 'x'.repeat(121);
    for (const body of [{ agent_type: long }, { agent_type: 'a', name: long, count: 2 }]) {
      const answer = await served.send('POST', '/agents/deploy', body);
      expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringContaining('is too long')]);
    }
    const sized = (cpu: number) => ({ agent_type: 'a', name: long, constraints: { resources: { cpu } } });
    expect((await served.send('POST', '/agents/deploy', sized(0.0625))).statusCode).toBe(400);
    expect((await served.send('POST', '/agents/deploy', sized(0.07))).statusCode).toBe(201);
    expect(served.node.asked).toMatchObject([{ name: long, constraints: { resources: { cpu: 70 } } }]);
  });

  it('deploy accepts whether the agents of a type share threads', async () => {
    await served.send('POST', '/agents/deploy', { agent_type: 'counter', isolation: 'type' });
    expect(served.node.asked).toMatchObject([{ type: 'deploy', isolation: 'type' }]);
    const wrong = await served.send('POST', '/agents/deploy', { agent_type: 'counter', isolation: 'none' });
    expect([wrong.statusCode, wrong.json().error.code]).toEqual([400, 'bodyMalformed']);
  });

  it('deploy answers an unknown strategy with the known ones', async () => {
    served.node.answers.deploy = ({ strategy }) => errors.strategyUnknown({ strategy, known: ['round_robin'] });
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'x', deployment_strategy: 'best' });
    expect(answer.statusCode).toBe(422);
    expect(answer.json().error).toMatchObject({
      code: 'strategyUnknown',
      details: { strategy: 'best', known: ['round_robin'] },
    });
  });

  it('deploy gives the reason of each node why an agent cannot be placed', async () => {
    const refusals = [
      { node: 'a', name: 'node-1', reason: 'it lacks gpu' },
      { node: 'b', name: 'node-2', reason: 'it is full' },
    ];
    served.node.answers.deploy = () => errors.agentUnplaceable({ agent: 'x', refusals });
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'x' });
    expect(answer.statusCode).toBe(422);
    expect(answer.json().error.details).toEqual({ agent: 'x', refusals });
    expect(answer.json().error.message).toContain('node-1: it lacks gpu; node-2: it is full');
  });
});
