import { describe, expect, test, vi } from 'vitest';
import type { Plan } from '../../../../node/agents/model/plan.ts';
import type { Registration } from '../../../../node/features/registrants/registrant.ts';
import type { Operation, OperationOf, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import type { Plan as RunPlan } from '../../../../sim/faults/plan.ts';
import type { RegistrantProgram } from '../../../../sim/workloads/registrants/program.ts';
import {
  plainOffer,
  type RegistrantPrograms,
  type RegistrantSettings,
} from '../../../../sim/workloads/registrants/programs.ts';
import { registrantsWorkload, remoteAgentsWorkload } from '../../../../sim/workloads/registrants/workload.ts';
import { Cluster, deployment } from '../../cluster.ts';

const leaseMs = 2_000;
const settings = { rebalanceCalmMs: 1_000, rebalanceCoolDownMs: 5_000, rebalanceEveryMs: 0 };
const quiet = { agents: 1, clients: 1, thinkMsMin: 100, thinkMsMax: 300, strategy: 'least_loaded' };

/** Remote counters under load, spread over programs that do only what the test says. */
class Stage {
  readonly cluster: Cluster;
  readonly programs: readonly RegistrantProgram[];

  constructor(seed: string, registrants: Partial<RegistrantSettings> = {}, nodes = 3, plan: Partial<RunPlan> = {}) {
    const all = { programs: 2, leaseMs, reach: 'all', areFickle: false, remoteAgents: 2, ...registrants } as const;
    this.cluster = new Cluster(seed, { nodes, registrants: all, faultsMs: 0, settings, ...plan }, quiet).begin();
    this.programs = this.#all.programs;
    this.#all.awaitActive(10_000);
    this.getOn();
  }

  get #all(): RegistrantPrograms {
    return this.cluster.simulation.of(registrantsWorkload)?.registrants as RegistrantPrograms;
  }

  ask(operation: Operation) {
    return this.cluster.ask(this.cluster.leader, operation);
  }

  view(agent = 'remote-1'): AgentView {
    return (this.ask({ type: 'agent', agent, consistency: 'leader' }) as { result: AgentView }).result;
  }

  containerOf(agent = 'remote-1'): string | undefined {
    return this.view(agent).remote?.containerName;
  }

  programOf(agent = 'remote-1'): RegistrantProgram {
    const name = this.containerOf(agent);
    return this.programs.find(({ registration }) => registration.name === name) as RegistrantProgram;
  }

  /** Waits until every remote agent has acknowledged more tasks. */
  getOn(): void {
    for (const agent of this.cluster.simulation.of(remoteAgentsWorkload)?.load?.agents ?? [])
      this.cluster.progress(2, 30_000, agent);
  }

  until(what: string, condition: () => boolean): void {
    for (let look = 0; !condition(); look++) {
      if (look === 150) throw this.cluster.world.failure(`not in time: ${what}`);
      this.cluster.world.runFor(200);
    }
  }

  /** A program registers again with other properties. */
  change(program: RegistrantProgram | undefined, changes: Partial<Registration>): void {
    const registration = Object.assign(program?.registration as Registration, changes);
    const outcome = this.ask({ type: 'register', registration, owner: registration.name });
    if (!outcome.ok) throw this.cluster.world.failure(outcome.error.message);
  }

  changeHost(agent: string) {
    const { host } = this.view(agent);
    return this.ask({ type: 'migrate', agent, target: this.cluster.world.nodes.find((node) => node !== host) ?? '' });
  }

  deploy(name: string, changes: Partial<OperationOf<'deploy'>> = {}) {
    return this.ask(deployment(name, { agentType: 'remote', remote: true, ...changes }));
  }

  /** All programs return, and every task and state is judged. */
  finish(...deployed: string[]): void {
    for (const agent of deployed) this.ask({ type: 'delete', agent });
    for (const program of this.programs) program.isUp = true;
    this.cluster.simulation.healAll();
    this.cluster.simulation.judge();
  }
}

describe('failures around remote agents', () => {
  test('the agents of a silent registrant go on in another, and wait with a reason once all are silent', () => {
    const stage = new Stage('silent');
    const first = stage.programOf();
    first.crash();
    stage.getOn();
    const second = stage.programOf();
    expect(second).not.toBe(first);
    second.crash();
    const reason = 'no container can take it: program-1 is inactive; program-2 is inactive';
    stage.until('that the agent waits', () => stage.view().reason === reason);
    expect(stage.view()).toMatchObject({ status: 'pending', remote: { container: undefined } });
    expect(stage.cluster.world.instances().filter(({ agent }) => agent.startsWith('remote'))).toEqual([]);
    expect(stage.ask({ type: 'explain', agent: 'remote-1', consistency: 'leader' })).toMatchObject({
      result: { text: 'it waits for a container: program-1 is inactive; program-2 is inactive' },
    });
    first.isUp = true;
    stage.getOn();
    expect(stage.programOf()).toBe(first);
    stage.finish();
  });

  test('a drain says that it waits for a container, also for an agent that never started in its last one', () => {
    const stage = new Stage('silent', {}, 5);
    for (const program of stage.programs) program.crash();
    stage.cluster.world.runFor(3 * leaseMs);
    for (const agent of ['remote-1', 'remote-2']) {
      const drain = () => JSON.stringify(stage.ask({ type: 'drain', node: stage.view(agent).host ?? '' }));
      stage.until('that it says why', () => drain().includes(`agent ${agent}: no other container can take it`));
    }
  });

  test('a registrant that deregisters while it still answers loses its agents at once', () => {
    const stage = new Stage('deregister');
    const { id: registrant = '', registration } = stage.programOf();
    stage.ask({ type: 'deregister', registrant, owner: registration.name });
    stage.getOn();
    expect(stage.view().reason).toBe(`its container ${registration.name} deregistered`);
    expect(stage.view().remote?.container).not.toBe(registrant);
    stage.finish();
  });

  test('a registrant that has forgotten an agent gets it again in the same epoch', () => {
    const stage = new Stage('forgotten');
    const { epoch } = stage.view();
    const program = stage.programOf();
    program.crash();
    program.isUp = true;
    stage.getOn();
    expect(stage.view()).toMatchObject({ epoch, status: 'active' });
    stage.finish();
  });

  test('an agent stays in its registrant when its host is drained, dies or is cut off', () => {
    const stage = new Stage('hosts', { reach: 'someRouted' }, 5);
    const { world } = stage.cluster;
    const container = stage.containerOf();
    type Act = (node: string) => unknown;
    const faults: [strike: Act, repair: Act][] = [
      [(node) => stage.ask({ type: 'drain', node }), (node) => stage.ask({ type: 'undrain', node })],
      [(node) => world.crash(node), (node) => world.restart(node)],
      [(node) => world.partition([[node], world.nodes.filter((other) => other !== node)]), () => world.heal()],
    ];
    for (const [strike, repair] of faults) {
      const { host = '' } = stage.view();
      strike(host);
      world.runFor(6_000);
      stage.getOn();
      expect(stage.view().host).not.toBe(host);
      expect(stage.containerOf()).toBe(container);
      repair(host);
      world.runFor(5_000);
    }
    stage.finish();
  });

  test('an agent stays in a registrant with a low score when it is given another host or its host dies', () => {
    const stage = new Stage('low score', { remoteAgents: 1 });
    const { world } = stage.cluster;
    const program = stage.programOf('remote');
    program.score = 40;
    world.runFor(leaseMs);
    expect(stage.changeHost('remote')).toMatchObject({ result: { agent: { remote: { container: program.id } } } });
    const { host = '' } = stage.view('remote');
    world.crash(host);
    stage.getOn();
    expect(stage.view('remote').host).not.toBe(host);
    expect(stage.programOf('remote')).toBe(program);
  });

  test('an agent that is given another host stays in a registrant in which it has failed lately', () => {
    const stage = new Stage('failed lately', { remoteAgents: 1 });
    const program = stage.programs.find((each) => each !== stage.programOf('remote')) as RegistrantProgram;
    const move = { type: 'migrate', agent: 'remote', container: program.id ?? '' } as const;
    const open = vi.spyOn(program, 'open').mockReturnValue('it is not ready');
    expect(stage.ask(move)).toMatchObject({ error: { code: 'migrationFailed' } });
    open.mockRestore();
    stage.getOn();
    expect(stage.ask(move)).toMatchObject({ ok: true });
    expect(stage.changeHost('remote')).toMatchObject({ result: { agent: { remote: { container: program.id } } } });
  });
});

describe('the placement of remote agents', () => {
  test('capabilities, resources and capacity decide, and the preferred registrant goes first', () => {
    const stage = new Stage('needs', { remoteAgents: 1 });
    const [one, two] = stage.programs;
    stage.change(one, { capabilities: ['gpu=2'], resources: { memory_limit: 1e9 } });
    stage.change(two, { resources: { agents: 2 } });
    const constraints = { resources: { memory: 600 } };
    stage.deploy('large', { capabilities: ['gpu>=2'], constraints });
    expect(stage.view('large')).toMatchObject({ capabilities: ['gpu>=2'], remote: { containerName: 'program-1' } });
    expect(stage.deploy('larger', { constraints })).toMatchObject({
      error: { code: 'agentUnplaceable', message: expect.stringContaining('program-1: lacks 200 MB of memory') },
    });
    expect(stage.deploy('old', { protocol: 'earlier' })).toMatchObject({ error: { code: 'agentUnplaceable' } });
    expect(stage.deploy('lone', { partition: 'autonomous' })).toMatchObject({ error: { code: 'commandInvalid' } });
    stage.deploy('fond', { count: 4, preferredContainer: 'program-2' });
    const fond = ['fond-1', 'fond-2', 'fond-3', 'fond-4'];
    const inSecond = ['remote', ...fond].filter((agent) => stage.containerOf(agent) === 'program-2');
    expect(inSecond).toHaveLength(2);
    stage.deploy('fonder', { preferredContainer: one?.id });
    expect(stage.containerOf('fonder')).toBe('program-1');
    stage.finish('large', 'fonder', ...fond);
  });

  test('a new agent goes to its preferred registrant, in which a deleted agent of its name has failed', () => {
    const stage = new Stage('namesake', { remoteAgents: 1 });
    const program = stage.programs[0] as RegistrantProgram;
    const wish = { preferredContainer: program.registration.name };
    const open = vi.spyOn(program, 'open').mockReturnValue('its config is wrong');
    stage.deploy('guest', wish);
    stage.until('that the agent runs elsewhere', () => stage.view('guest').status === 'active');
    expect(stage.containerOf('guest')).not.toBe(wish.preferredContainer);
    expect(stage.ask({ type: 'delete', agent: 'guest' }).ok).toBe(true);
    open.mockRestore();
    for (const name of ['other', 'guest']) stage.deploy(name, wish);
    expect(['other', 'guest'].map((name) => stage.containerOf(name))).toEqual(['program-1', 'program-1']);
  });

  test('an operator moves an agent to a named registrant or to any other, but not into a silent one', () => {
    const stage = new Stage('moves');
    const first = stage.programOf();
    const move = (container?: string) =>
      stage.ask({ type: 'migrate', agent: 'remote-1', ...(container && { container }) });
    expect(move()).toMatchObject({ ok: true });
    const second = stage.programOf();
    expect(second).not.toBe(first);
    expect(move(first.registration.name)).toMatchObject({ result: { agent: { remote: { container: first.id } } } });
    second.crash();
    // The lease still runs, so only the start shows that the registrant is gone.
    expect(move(second.id)).toMatchObject({ error: { code: 'migrationFailed' } });
    stage.getOn();
    expect(stage.programOf()).toBe(first);
    stage.cluster.world.runFor(2 * leaseMs);
    expect(move()).toMatchObject({ error: { code: 'containerNotEligible' } });
    stage.finish();
  });

  test('a rebalance gives a registrant that has returned its share', () => {
    const stage = new Stage('rebalance', { remoteAgents: 4 });
    const { registration } = stage.programOf();
    const count = () => [1, 2, 3, 4].filter((n) => stage.containerOf(`remote-${n}`) === registration.name).length;
    const program = stage.programOf();
    program.crash();
    stage.until('that its agents have left', () => count() === 0);
    stage.getOn();
    program.isUp = true;
    stage.until('that a rebalance would move two', () => {
      const view = stage.ask({ type: 'rebalance', consistency: 'leader' }) as Outcome<'rebalance'>;
      return view.ok && view.result.containers?.moves.length === 2;
    });
    stage.ask({ type: 'orderRebalance', wish: 'now' });
    stage.until('that both have two agents', () => count() === 2);
    stage.finish();
  });

  test('the plan of a drain moves an outdated agent once, to a registrant that meets the new requirements', () => {
    const stage = new Stage('planned group', { remoteAgents: 1 });
    const { world, leader } = stage.cluster;
    stage.change(stage.programs[0], { capabilities: ['disk'] });
    const group = { type: 'setGroup', group: 'g', agentType: 'remote', replicas: 1, strategy: 'least_loaded' } as const;
    stage.ask({ ...group, holders: 3, capabilities: ['disk'] });
    stage.until('that it runs', () => stage.cluster.simulation.ledger.agents.get('g-1')?.active !== undefined);
    // The group finds no registrant, and then pauses before it looks again.
    stage.ask({ ...group, holders: 3, capabilities: ['gpu'] });
    world.runFor(300);
    stage.change(stage.programs[1], { capabilities: ['gpu'] });
    const { host: drain = '' } = stage.view('g-1');
    const made = stage.ask({ type: 'plan', consistency: 'leader', asked: { kind: 'drain', node: drain } });
    const { version, moves } = (made as { result: Plan }).result;
    stage.ask({ type: 'applyPlan', version, drain, moves: moves.map(({ agent, to }) => ({ agent, to })) });
    stage.until('that it is with the gpu', () => stage.containerOf('g-1') === 'program-2');
    const begun = world.reports
      .get(leader)
      ?.filter(({ kind, text }) => kind === 'migrationBegun' && text.startsWith('g-1'));
    expect(begun?.map(({ details }) => details['reason'])).toEqual(['its host is drained, as planned']);
  });

  test('the agents of a group move to a registrant that meets its new requirements', () => {
    const stage = new Stage('group', { remoteAgents: 1 });
    stage.change(stage.programs[0], { capabilities: ['disk'] });
    stage.change(stage.programs[1], { capabilities: ['gpu'] });
    const group = { type: 'setGroup', group: 'g', agentType: 'remote', replicas: 2, strategy: 'least_loaded' } as const;
    const areIn = (...names: string[]) =>
      ['g-1', 'g-2']
        .map((agent) => stage.view(agent)?.remote?.containerName)
        .sort()
        .join() === names.join();
    stage.ask({ ...group, holders: 3, capabilities: ['disk'] });
    stage.until('that both are with the disk', () => areIn('program-1', 'program-1'));
    stage.ask({ ...group, holders: 3, capabilities: ['gpu'] });
    stage.until('that both are with the gpu', () => areIn('program-2', 'program-2'));
    stage.ask({ type: 'deleteGroup', group: 'g' });
    stage.finish();
  });
});

describe('the protocol of a remote agent', () => {
  type Change = (program: RegistrantProgram) => Operation;
  const deregisters: Change = ({ id = '', registration }) => ({
    type: 'deregister',
    registrant: id,
    owner: registration.name,
  });
  const changesProtocol: Change = ({ registration }) => ({
    type: 'register',
    registration: { ...registration, protocol: 'earlier' },
    owner: registration.name,
  });

  const changes = [
    ['deregisters', deregisters],
    ['changes its protocol', changesProtocol],
  ] as const;
  const offers = [plainOffer, { ...plainOffer, protocol: 'earlier' as const }];

  /** Deploys an agent on the first program. Returns the states with which it is started from now on. */
  function deployNew({ cluster: { world, leader } }: Stage): unknown[] {
    const givenStates: unknown[] = [];
    world.install('new', {
      start(_context, given) {
        givenStates.push(given);
        const state = given ?? Uint8Array.of(1);
        return { state, handle: () => ({ ok: true, value: state, state }) };
      },
    });
    world.request(leader, deployment('new', { agentType: 'new', remote: true, preferredContainer: 'program-1' }));
    return givenStates;
  }

  /** Calls `act` after the first message for which `isAwaited` holds. */
  function onceSent({ cluster: { world } }: Stage, isAwaited: (message: Message) => boolean, act: () => void): void {
    let isDone = false;
    world.watch({
      sent(_node, _cluster, message) {
        if (isDone || !isAwaited(message)) return;
        isDone = true;
        world.timeline.after(0, act);
      },
    });
  }

  /** The host asks for the activation when a replica has confirmed the first state. */
  const isConfirmation = ({ type, body }: Message): boolean => type === 'replicated' && body.agent === 'new';

  function expectFreshStart(stage: Stage, givenStates: unknown[]): void {
    stage.cluster.world.runUntil(() => givenStates.length === 2, 10_000, 'the second start');
    stage.until('that the agent is active', () => stage.view('new').status === 'active');
    expect(stage.view('new').remote?.protocol).toBe('earlier');
    expect(givenStates).toEqual([undefined, undefined]);
  }

  test.each(changes)(
    'no other protocol gets the first state if the registrant %s just before the activation',
    (_, change) => {
      const stage = new Stage('protocols', { remoteAgents: 1, offers });
      const { world, leader } = stage.cluster;
      onceSent(stage, isConfirmation, () => world.request(leader, change(stage.programs[0] as RegistrantProgram)));
      expectFreshStart(stage, deployNew(stage));
    },
  );

  test.each(changes)(
    'no other protocol gets the first state if the registrant %s before a refused activation is repeated',
    (_, change) => {
      const backlogEntriesMax = 4;
      const plan = { gatherMsMax: 1, settings: { consensusLimits: { backlogEntriesMax } } };
      const stage = new Stage('protocols', { remoteAgents: 1, offers }, 3, plan);
      const { world, leader } = stage.cluster;
      for (const node of world.nodes) if (node !== leader) world.host(node).disk.syncMsLeast = 20;
      // The entries reach the leader before the request for the activation, and their acknowledgements after it.
      const isLocal = (): boolean => stage.cluster.simulation.ledger.agents.get('new')?.placement?.host === leader;
      const isRequest = (sent: Message): boolean => (isLocal() ? isConfirmation(sent) : sent.type === 'activate');
      onceSent(stage, isRequest, () => {
        for (let n = 0; n < backlogEntriesMax; n++)
          world.request(leader, { type: 'kvPut', key: `k${n}`, value: Uint8Array.of(1) });
        const last = stage.cluster.simulation.ledger.index + backlogEntriesMax;
        const isAcknowledgement = ({ type, body }: Message): boolean =>
          type === 'appendReply' && body.matchIndex >= last;
        // After its pause the leader handles the acknowledgement and the change in one batch. The pause is short, since a
        // timer between the two would end the batch.
        onceSent(stage, isAcknowledgement, () => {
          world.pause(leader);
          world.timeline.after(3, () => world.request(leader, change(stage.programs[0] as RegistrantProgram)));
          world.timeline.after(4, () => world.resume(leader));
        });
      });
      expectFreshStart(stage, deployNew(stage));
    },
  );
});
