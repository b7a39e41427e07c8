import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { besidePlot } from '../../faults/plan.ts';
import type { Actor } from '../../harness/actor.ts';
import { dropping, droppingFrom, omit, type Workload } from '../../harness/workload.ts';
import { countersWorkload } from '../counters/workload.ts';
import { Administrator, type AdministratorSettings, drawAdministrator } from './administrator.ts';
import { type AdmissionSettings, Admissions, drawAdmissions } from './admissions.ts';
import { AsInvited, Entitled, ShutOut, SoundKeys } from './checkers.ts';
import { drawKeyChanges, type KeyChangeSettings, KeyChanges } from './key-changes.ts';
import { Intruder, StolenNode } from './rogue-nodes.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** An operator who invites and removes nodes; none when omitted. */
    admissions?: AdmissionSettings;
    /** An operator who sets and removes accounts, secrets and the like; none when omitted. */
    administrator?: AdministratorSettings;
    /** An operator who changes the keys; none when omitted. */
    keyChanges?: KeyChangeSettings;
  }
}

/** An operator who invites and removes nodes. The checkers of who may join judge every run. */
export const admissionsWorkload: Workload<Actor & { asInvited: AsInvited }> = {
  draw({ random, plot, hasAllFaults }) {
    // An operator who removes the nodes that are cut off would cut short the fault on which the run focuses.
    const mayRemove = plot === undefined || random.fork('admissions beside a plot').chance(2 * besidePlot);
    const admissions = hasAllFaults && mayRemove && drawAdmissions(random.fork('admissions'));
    return admissions && { admissions };
  },
  // An invitation for the name of a living member is refused.
  adapt: (_draw, plan) => (plan.admissions ? omit(plan, 'hasNames') : plan),
  simplifications: dropping('admissions'),
  start(cluster) {
    const { world, plan, ledger, losses } = cluster;
    const admissions = plan.admissions && new Admissions(world, losses, plan.admissions);
    const asInvited = new AsInvited((node) => world.credentials.of(node).host);
    const ofKeys = plan.isKeyless
      ? []
      : [new SoundKeys(world.keys), new Entitled((node) => world.credentials.of(node))];
    const counters = cluster.of(countersWorkload).load;
    const agentOn = (node: NodeId) => counters.agents.find((id) => ledger.agents.get(id)?.active?.host === node);
    return {
      asInvited,
      membership: admissions,
      checkers: [...ofKeys, asInvited, new ShutOut()],
      createNode(init) {
        if (world.credentials.of(init.id).intruder) return new Intruder(init);
        return plan.admissions?.areStolen ? new StolenNode(init, agentOn) : undefined;
      },
      disturb: (untilMs) => admissions?.begin(untilMs),
      heal: () => admissions?.heal(),
    };
  },
};

export const administratorWorkload: Workload = {
  draw({ random, hasAllFaults }) {
    const administrator = hasAllFaults && drawAdministrator(random.fork('administrator'));
    return administrator && { administrator };
  },
  validate: ({ administrator }) => ({
    administrator: typeof (administrator?.sharesDefaultSecret ?? false) === 'boolean',
  }),
  simplifications: [...dropping('administrator'), ...droppingFrom('administrator', 'sharesDefaultSecret')],
  start: ({ world, plan, ledger }) =>
    plan.administrator && { participants: [new Administrator(world, ledger, plan.administrator)] },
};

export const keyChangesWorkload: Workload = {
  draw({ random, hasAllFaults }) {
    const keyChanges = hasAllFaults && drawKeyChanges(random.fork('key changes'));
    return keyChanges && { keyChanges };
  },
  start: ({ world, plan }) => plan.keyChanges && { participants: [new KeyChanges(world, plan.keyChanges)] },
};
