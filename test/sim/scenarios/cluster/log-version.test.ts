import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/core/interface/operation.ts';
import { mayReturnMs } from '../../../../node/core/membership/log-upgrade.ts';
import { nodeCodeSource } from '../../../../node/core/model/flows/node-code.ts';
import { type Registration, registrantLimits } from '../../../../node/core/model/registrants/registrant.ts';
import { Node } from '../../../../node/core/node.ts';
import type { Message } from '../../../../node/core/wire/message.ts';
import { awaitSettled } from '../../../../sim/checkers/eventually-settled.ts';
import { entryPrefix } from '../../../../sim/oracle/written.ts';
import type { NodeFactory } from '../../../../sim/world/host.ts';
import { World } from '../../../../sim/world/world.ts';

/** A message as a program of log version 1 writes or reads it: that program does not know the field. */
function withoutVersion<T extends object>(carrier: T): T {
  if (!('message' in carrier)) return carrier;
  const { type, body } = carrier.message as Message;
  if (type === 'load') return { ...carrier, message: { type, body: { ...body, logVersion: undefined } } };
  if (type !== 'hello' && type !== 'join') return carrier;
  return { ...carrier, message: { type, body: { ...body, profile: { ...body.profile, logVersion: undefined } } } };
}

/** Three nodes that all run the older program. `startAs` restarts one with either program. */
function oldCluster() {
  const upgraded = new Set<string>();
  const createNode: NodeFactory = (init) => {
    const node = new Node(init);
    if (upgraded.has(init.id)) return node;
    return { handle: (event, at) => node.handle(withoutVersion(event), at).map(withoutVersion) };
  };
  const world = new World({ seed: 'versions', nodes: 3, createNode });
  const seen = { leader: '', kinds: new Set<string>() };
  world.watch({
    reported: (_node, { kind, details, isHistory }) => {
      seen.kinds.add(kind);
      if (kind === 'leaderElected' && !isHistory) seen.leader = String(details['leader']);
    },
  });
  awaitSettled(world, [], 30_000);
  const startAs = (node: string, program: 'old' | 'new'): void => {
    if (program === 'new') upgraded.add(node);
    else upgraded.delete(node);
    world.crash(node, 'noticed');
    world.runFor(2_000);
    world.restart(node);
    world.runFor(12_000);
  };
  const ask = (operation: Operation): Outcome => {
    const asked = world.request(seen.leader, operation);
    world.runUntil(() => asked.outcome !== undefined, 20_000, 'an answer');
    return asked.outcome as Outcome;
  };
  const [first, followers] = [seen.leader, world.nodes.filter((node) => node !== seen.leader)];
  return { world, seen, startAs, ask, first, followers };
}

const listToken: Operation = {
  type: 'listToken',
  token: { id: 'a', name: 'a', role: 'read', expiresMs: 1, listedBy: 'b' },
};

describe('the version of the log', () => {
  test('a dead member with the old program does not keep itself from being removed', () => {
    const { world, startAs, ask, first, followers } = oldCluster();
    for (const node of followers) startAs(node, 'new');
    world.crash(first, 'noticed');
    world.runFor(2_000);
    expect(ask({ type: 'removeNode', node: first, removedBy: 'operator' }).ok).toBe(true);
  });

  test('a removal that has to wait for the upgrade of another member takes no vote', () => {
    const { world, startAs, ask, first, followers } = oldCluster();
    const [old = '', node = ''] = followers;
    for (const one of [node, first]) startAs(one, 'new');
    ask({ type: 'lead', node: first });
    world.runFor(12_000);
    const kinds: string[] = [];
    world.watch({ reported: (_node, { kind }) => void kinds.push(kind) });
    expect(ask({ type: 'removeNode', node, removedBy: 'operator' })).toMatchObject({
      error: { message: expect.stringContaining(`upgrade ${old} first`) },
    });
    expect(kinds).not.toContain('votersChanged');
  });

  test('the version rises after a rolling upgrade in which an old leader admitted the new nodes, and not before', () => {
    const { seen, startAs, ask, first, followers } = oldCluster();
    for (const node of followers) startAs(node, 'new');
    startAs(first, 'old');
    expect(ask(listToken)).toMatchObject({ error: { message: expect.stringContaining(`upgrade ${first} first`) } });
    const flows = { agentType: 'f', source: nodeCodeSource('flows', {}), strategy: 'least_loaded', capabilities: [] };
    expect(ask({ type: 'setGroup', group: 'f', replicas: 1, holders: 3, ...flows })).toMatchObject({
      error: { message: expect.stringContaining(`log version 5, so upgrade ${first} first`) },
    });
    startAs(first, 'new');
    expect(seen.kinds).not.toContain('logVersionRaised');
    expect(ask(listToken).ok).toBe(true);
    expect(seen.kinds).toContain('logVersionRaised');
  });

  test('a deployment of kept code does not shut out an old node that has just stopped, but one that stays away', () => {
    const { world, seen, startAs, ask, first, followers } = oldCluster();
    for (const node of followers) startAs(node, 'new');
    startAs(first, 'old');
    world.stop(first);
    world.runUntil(() => seen.kinds.has('memberLeft'), 30_000, 'the node has left');
    world.runFor(2_000);
    const group = {
      group: 'g',
      agentType: 'counter',
      replicas: 0,
      strategy: 'least_loaded',
      capabilities: [],
      holders: 1,
    };
    const versionAfter = (source: string): unknown => {
      expect(ask({ type: 'setGroup', ...group, source }).ok).toBe(true);
      return (ask({ type: 'agentType', agentType: 'counter' }) as { result?: { version: number } }).result?.version;
    };
    expect(['old', 'new', 'old'].map(versionAfter)).toEqual([1, 2, 3]);
    expect(seen.kinds).not.toContain('logVersionRaised');
    world.runFor(mayReturnMs);
    expect(versionAfter('new')).toBe(2);
    expect(seen.kinds).toContain('logVersionRaised');
  });

  test('the log does not grow while a node tries to register a program that it has found', () => {
    const { world, ask, first } = oldCluster();
    const offer = { capabilities: [], resources: {}, metadata: {}, leaseMs: registrantLimits.leaseMsDefault };
    const program = { name: 'found', url: 'http://found:8000', protocol: 'earlier', ...offer } as const;
    const entries = (): string[] => world.host(first).disk.keys(entryPrefix);
    const entriesAddedBy = (source: Registration['source']): number => {
      const before = entries().length;
      expect(ask({ type: 'register', registration: { ...program, source }, owner: 'discovery' })).toMatchObject({
        error: { message: expect.stringContaining('log version 3') },
      });
      return entries().length - before;
    };
    expect([entriesAddedBy('discovered'), entriesAddedBy('registered')]).toEqual([0, 1]);
  });

  test('a voter that goes back to the old program is not admitted, and its vote does not count', () => {
    const { world, seen, startAs, ask, first, followers } = oldCluster();
    for (const node of [...followers, first]) startAs(node, 'new');
    expect(ask(listToken).ok).toBe(true);
    const { leader } = seen;
    startAs(first, 'old');
    expect(seen.kinds).toContain('joinRefused');
    world.crash(leader, 'noticed');
    world.runFor(20_000);
    expect(seen.leader).toBe(leader);
  });
});
