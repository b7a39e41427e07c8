import { dropping, droppingFrom, isFlag, type Workload } from '../../harness/workload.ts';
import { tally } from '../branches/tally.ts';
import { AsApplied, DrainedOnce } from './checkers.ts';
import { drawInspector, Inspector, type InspectorSettings } from './inspector.ts';
import {
  areLateCommands,
  drawLateCommands,
  type LateCommand,
  LateCommands,
  LateOperator,
  late,
} from './late-commands.ts';
import { RareOperations } from './rare-operations.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Whether a client sends the operations that no other one does. */
    rareOperations?: true;
    /** An operator who reads views and applies plans; none when omitted. */
    inspector?: InspectorSettings;
    /** What an operator begins while only a bare majority is healed; nothing when omitted. */
    lateCommands?: LateCommand[];
  }
}

export const rareOperationsWorkload: Workload = {
  draw: ({ random }, plan) =>
    plan.administrator && random.fork('rare operations').chance(0.5) && { rareOperations: true },
  validate: ({ rareOperations }) => ({ rareOperations: isFlag(rareOperations) }),
  simplifications: dropping('rareOperations'),
  start: ({ world, plan, ledger }) => plan.rareOperations && { participants: [new RareOperations(world, ledger)] },
};

export const inspectorWorkload: Workload = {
  draw({ random, hasAllFaults }) {
    const inspector = hasAllFaults && drawInspector(random.fork('inspector'));
    return inspector && { inspector };
  },
  validate: ({ inspector }) => ({ inspector: isFlag(inspector?.resends) }),
  simplifications: droppingFrom('inspector', 'resends'),
  programs: () => ({ [late]: tally }),
  start({ world, plan, ledger, eligibility }) {
    const { inspector } = plan;
    if (inspector === undefined) return undefined;
    const deploys = inspector.deploys && plan.agentsMax >= 100;
    return {
      participants: [
        new Inspector(world, ledger, inspector),
        ...(deploys ? [new LateOperator(world, ledger, eligibility)] : []),
      ],
      checkers: [
        ...(inspector.resends ? [new DrainedOnce((index) => ledger.raftIndexOf(index))] : []),
        ...(inspector.applyChance ? [new AsApplied(() => world.nowMs, plan.settings?.drainMovesMax)] : []),
      ],
    };
  },
};

export const lateCommandsWorkload: Workload = {
  draw: ({ random, wishes, hasAllFaults }) =>
    hasAllFaults && !wishes.guests && drawLateCommands(random.fork('late commands')),
  validate: ({ lateCommands }) => ({ lateCommands: areLateCommands(lateCommands ?? []) }),
  simplifications: dropping('lateCommands'),
  start: ({ world, plan: { lateCommands }, ledger, operators }) =>
    lateCommands && {
      actsInMajority: true,
      lastDemands: (majority) => new LateCommands(world, ledger, operators, lateCommands).lastDemands(majority),
    },
};
