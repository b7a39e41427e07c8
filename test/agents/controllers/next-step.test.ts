import { describe, expect, test } from 'vitest';
import { type LeaderKnowledge, nextStep } from '../../../node/agents/controllers/next-step.ts';
import type { AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';

interface Node {
  membership?: string;
  boot?: number;
  drain?: object;
}

interface Scene {
  agent?: Partial<AgentRecord>;
  host?: Node;
  /** What the leader knows beyond the log, where it differs from a quiet cluster. */
  view?: Partial<LeaderKnowledge>;
  planned?: boolean;
}

const placement = { host: 'n1', boot: 1, epoch: 5, holders: ['n1'] };
const running = { id: 'a', placement, active: placement } as unknown as AgentRecord;

/** The next step of an agent that runs on n1 in a quiet cluster, apart from the given differences. */
function next({ agent = {}, host = {}, view = {}, planned = false }: Scene) {
  const { membership = 'alive', boot = 1, drain } = host;
  const member = { node: 'n1', membership, boot, drain, profile: { name: 'one' } };
  const state = {
    members: new Map([['n1', member]]),
    plannedMoves: new Map(planned ? [['a', {}]] : []),
    stands: () => membership === 'alive' && boot === 1,
    isDraining: () => drain !== undefined,
  } as unknown as ClusterState;
  return nextStep({ ...running, ...agent } as AgentRecord, {
    state,
    isSilent: () => false,
    isLossDelayOver: () => false,
    versionOverride: () => undefined,
    whyGivenUp: () => undefined,
    isBackingOff: () => false,
    lacksEngine: () => false,
    isLate: () => false,
    whyOtherReplicas: () => undefined,
    isCutOffFromReplicas: () => false,
    lacksReplicas: () => false,
    mayMove: () => true,
    ...view,
  });
}

const isSilent = () => true;
const whyGivenUp = () => 'it fails';
const older = { reason: 'back to version 1', isHostFit: true };
const loss = { index: 6, after: 5 } as unknown as AgentRecord['loss'];

describe('the next step of an agent', () => {
  test.each<[string, Scene, object]>([
    ['runs well', {}, { type: 'stay' }],
    ['is new', { agent: { placement: undefined } }, { type: 'place', reason: 'deployed' }],
    [
      'is new, and placed together with others',
      { agent: { placement: undefined, together: true } },
      { type: 'wait', reason: 'others are placed with it' },
    ],
    ['was preempted', { agent: { gaveWay: 'b' } }, { type: 'place', reason: 'was preempted by b' }],
    ['lost its host', { host: { membership: 'dead' } }, { type: 'place', reason: 'its host one died' }],
    [
      'ran on an earlier start of its host',
      { host: { boot: 2 } },
      { type: 'place', reason: 'its host one started again' },
    ],
    ['has a silent host', { view: { isSilent } }, { type: 'place', reason: 'its host one hears no leader' }],
    [
      'runs in a container, and its host has no engine for that',
      { view: { lacksEngine: () => true } },
      { type: 'place', reason: 'the container engine of one does not answer', keepsRunning: true, leavesMachine: true },
    ],
    ['was given up', { view: { whyGivenUp } }, { type: 'place', reason: 'its host gave it up: it fails' }],
    [
      'was given up a moment ago',
      { view: { whyGivenUp, isBackingOff: () => true } },
      { type: 'wait', reason: 'its host gave it up: it fails' },
    ],
    [
      'has to run in another version',
      { view: { versionOverride: () => older } },
      { type: 'renew', host: 'n1', reason: 'back to version 1' },
    ],
    [
      'has to run in a version for which its host lacks something',
      { view: { versionOverride: () => ({ ...older, isHostFit: false }) } },
      { type: 'place', reason: 'back to version 1', keepsRunning: true },
    ],
    [
      'has to run in another version on a silent host',
      { view: { versionOverride: () => older, isSilent } },
      { type: 'place', reason: 'its host one hears no leader' },
    ],
    ['is starting', { agent: { active: undefined } }, { type: 'wait', reason: 'it is about to become active' }],
    [
      'did not become active in time',
      { agent: { active: undefined }, view: { isLate: () => true } },
      { type: 'place', reason: 'its recovery did not end in time', isLate: true },
    ],
    [
      'lost the majority of its holders before it became active',
      { agent: { active: undefined }, view: { lacksReplicas: () => true } },
      { type: 'renew', host: 'n1', reason: 'a holder was lost' },
    ],
    [
      'lost a holder',
      { view: { whyOtherReplicas: () => 'a holder was lost' } },
      { type: 'renew', host: 'n1', reason: 'a holder was lost' },
    ],
    [
      'is not active, on a host that cannot seal its holders',
      { agent: { active: undefined }, view: { isCutOffFromReplicas: () => true } },
      {
        type: 'place',
        reason: 'its host has no connection to most of its holders',
        keepsRunning: true,
        needsReplicas: true,
      },
    ],
    ['has a draining host', { host: { drain: {} } }, { type: 'move', reason: 'its host one is drained' }],
    [
      'is in a plan, with a draining host',
      { host: { drain: {} }, planned: true },
      { type: 'wait', reason: 'another move of it is under way' },
    ],
    [
      'could not be moved from its draining host a moment ago',
      { host: { drain: {} }, view: { mayMove: () => false } },
      { type: 'wait', reason: 'its last move failed a moment ago' },
    ],
  ])('that %s', (_what, scene, step) => {
    expect(next(scene)).toEqual(step);
  });

  test('an agent with an accepted loss is placed only after the last answer of its earlier host', () => {
    const lost = { agent: { loss } };
    expect(next(lost)).toMatchObject({ type: 'wait' });
    expect(next({ ...lost, view: { isLossDelayOver: () => true } })).toMatchObject({ type: 'place' });
  });
});
