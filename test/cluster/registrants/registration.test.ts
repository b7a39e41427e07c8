import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import type { RegistrantAnswer } from '../../../node/features/registrants/http.ts';
import { Testbed } from '../harness/testbed.ts';

/** A program whose `/health` confirms `id`, and hangs up while it has none. */
async function openProgram() {
  const program = { id: '', url: '', credentials: new Set<string | undefined>() };
  const server = createServer((request, response) => {
    program.credentials.add(request.headers.authorization);
    if (program.id === '') request.destroy();
    else response.end(JSON.stringify({ id: program.id }));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  program.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return program;
}

test('a program registers, is reached, keeps its address against others, expires and leaves', async () => {
  const program = await openProgram();
  const { url } = program;
  const story = async (testbed: Testbed): Promise<void> => {
    const { nodes, leader } = await testbed.up(2);
    await testbed.tolerateStalls();
    const follower = nodes.find(({ id }) => id !== leader?.id)?.admin ?? '';
    const as = async (name: string, path: string, body?: object, method?: string, id = name) => {
      testbed.token = await signToken(testbed.home, { id, name, role: 'read', rights: ['register'], container: name });
      return (await testbed.call(follower, `/registrants${path}`, body, 20_000, method)).body as RegistrantAnswer;
    };
    const untilShown = (what: string, holds: (shown: RegistrantAnswer) => boolean) =>
      testbed.until(what, async () => holds(await as('worker', '/worker')));
    const refusal = (code: string, text: string) => ({ error: { code, message: expect.stringContaining(text) } });

    const said = { name: 'worker', url: `${url}/`, resources: { cpu_count: 4 }, lease_ms: 600_000 };
    expect(await as('worker', '', { ...said, url: 'http://127.0.0.2:9' })).toMatchObject(
      refusal('addressRefused', 'outside the networks that are allowed for containers (127.0.0.1/32)'),
    );
    expect(await as('worker', '', { ...said, url: leader?.admin })).toMatchObject(
      refusal('addressRefused', 'is a port of a node'),
    );
    expect(await as('other', '', { ...said, name: 'other', protocol: 'earlier' })).toMatchObject(
      refusal('roleForbids', 'operate'),
    );
    const { id, state } = await as('worker', '', said);
    expect(state).toBe('registering');
    await untilShown(
      'the reason names the address',
      ({ reason }) => reason?.includes(`${url} does not answer`) === true,
    );
    program.id = id;
    await untilShown('both nodes reach the program', ({ via }) => via.length === 2);

    const beat = { score: 80, load: { cpu_usage_percent: 20 } };
    expect(await as('worker', `/${id}/heartbeat`, beat)).toMatchObject({
      ...beat,
      state: 'active',
      owner: 'worker',
      resources: said.resources,
    });
    expect(await as('other', `/${id}/heartbeat`, beat)).toMatchObject(refusal('ownerForbids', id));
    expect(await as('worker', `/${id}/heartbeat`, beat, 'POST', 'namesake')).toMatchObject(refusal('ownerForbids', id));
    expect(await as('other', `/${id}`, undefined, 'DELETE')).toMatchObject(refusal('ownerForbids', id));
    expect(await as('other', '', { name: 'other', url: url.replace('127.0.0.1', '127.1') })).toMatchObject(
      refusal('addressTaken', id),
    );

    expect(await as('worker', '', { ...said, lease_ms: 1_000 })).toMatchObject({ id });
    await untilShown('the lease has expired', (shown) => shown.state === 'inactive');
    expect(await as('worker', `/${id}`, undefined, 'DELETE')).toEqual({ registrant: id });
    expect(await as('worker', `/${id}/heartbeat`, {})).toMatchObject(refusal('registrantUnknown', 'register again'));
    testbed.token = await signToken(testbed.home);
    const trail = JSON.stringify((await testbed.call(leader?.admin ?? '', '/audit')).body);
    expect(new Set(trail.match(/registrant[A-Z]\w+/g))).toEqual(new Set(['registrantAdded', 'registrantRemoved']));
    expect([...program.credentials]).toEqual([undefined]);
  };
  await Testbed.with('processes', story, { programs: { registrantNetworks: ['127.0.0.1'] } });
});
