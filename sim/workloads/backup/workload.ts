import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Actor, Participant } from '../../harness/actor.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { dropping, omit, type Workload } from '../../harness/workload.ts';
import { agentOn } from '../../world/oracle/stored-agent.ts';
import { countersWorkload } from '../counters/workload.ts';
import { BackupOperator, type BackupSettings, drawBackups } from './backup-operator.ts';
import { Paused, Restored, SoundBackup } from './checkers.ts';
import { ConsistentCut } from './consistent-cut.ts';
import { Consequences, inNewCluster, restoreInto } from './new-cluster.ts';
import type { Backup } from './restorer.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** An operator who takes backups and restores them; none when omitted. */
    backups?: BackupSettings;
  }
}

interface BackupActor extends Actor {
  /** Every cluster has these checkers, since a backup may be restored into it. */
  restored: Restored;
  paused: Paused;
  /** The names that restored copies of counters may have. */
  copies(): readonly string[];
}

/** An operator who takes backups of the counters, and restores single agents. The last backup may go into a new cluster. */
export const backupWorkload: Workload<BackupActor> = {
  draw: ({ random, wishes, hasAllFaults }) => hasAllFaults && !wishes.guests && drawBackups(random.fork('backups')),
  // A run has backups or rolling upgrades.
  adapt: (_draw, plan) => (plan.backups ? omit(plan, 'upgrades') : plan),
  simplifications: dropping('backups'),
  start(cluster) {
    const { world, plan, ledger, oracle } = cluster;
    const restored = new Restored((agent) =>
      world.nodes.flatMap((node) => agentOn(world.host(node).disk, agent) ?? []),
    );
    const paused = new Paused();
    const actor = { restored, paused, checkers: [restored, paused], copies: () => [] };
    if (plan.backups === undefined) return actor;
    const { agents } = cluster.of(countersWorkload).load;
    const isJudged = (agent: string): boolean => agents.includes(agent) && !oracle.wentBack(agent);
    const [backups, cuts] = [new SoundBackup(isJudged), new ConsistentCut(isJudged)];
    const consequences = new Consequences(agents);
    const operator = new BackupOperator(world, ledger, plan.backups, { backups, cuts, restores: restored });
    const participant: Participant = {
      agents: operator.copies,
      set entryNodes(nodes: readonly NodeId[] | undefined) {
        operator.entryNodes = nodes;
      },
      begin(untilMs) {
        world.watch(backups);
        world.watch(cuts);
        world.watch(consequences);
        operator.begin(agents, untilMs);
      },
      demands: (majority) => operator.demands(majority),
    };
    return {
      ...actor,
      participants: [participant],
      copies: () => operator.copies,
      lastDemands: (majority) => operator.lastDemands(majority),
      awaitOperations: () =>
        world.runUntil(() => operator.isDone, settleWithinMs, 'the end of every restore', 'eventually-restored'),
      epilogue: () => operator.last && restoreElsewhere(cluster, operator.last, consequences),
    };
  },
};

/** Restores a backup into a cluster of its own, with the same checkers. */
function restoreElsewhere(cluster: SimCluster, backup: Backup, consequences: Consequences): void {
  const { plan, ledger, oracle } = cluster;
  const { newNodes, losesMinority = false } = plan.backups ?? {};
  if (newNodes === undefined) return;
  const counters = cluster.of(countersWorkload).load.agents;
  inNewCluster(cluster, backup, newNodes, (fresh) =>
    restoreInto(fresh, fresh.of(backupWorkload).restored, {
      backup,
      counters,
      index: ledger.raftIndexOf(ledger.index) + backup.state.skipped,
      consequences: counters.some((agent) => oracle.wentBack(agent)) ? undefined : consequences,
      losesMinority,
      mayRepeat: (agent, serial) => oracle.mayRepeat(agent, serial),
    }),
  );
}
