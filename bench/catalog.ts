import type { Figure } from './figure.ts';
import { joinContainer, joinProcess } from './figures/access/join_ms.ts';
import { revoked } from './figures/access/revoked_ms.ts';
import { agentFailover } from './figures/agent_failover_ms.ts';
import { agentTasks, clusterTasks, taskLatency } from './figures/agent_tasks.ts';
import { agentsPerGb } from './figures/agents_per_gb.ts';
import { backup1000 } from './figures/backup/backup_1000_s.ts';
import { restore1000 } from './figures/backup/restore_1000_s.ts';
import { deploy1000 } from './figures/deploy_1000_s.ts';
import { falseDeaths } from './figures/false_deaths.ts';
import { flowResume } from './figures/flows/flow_resume_ms.ts';
import { gatewayOverhead } from './figures/flows/gateway_overhead_ms.ts';
import { runSearch } from './figures/flows/run_search_ms.ts';
import { sleepingRuns } from './figures/flows/sleeping_agents_per_gb.ts';
import { stepRate, stepTime } from './figures/flows/steps.ts';
import { hostCutoff50, hostFailover50 } from './figures/host_failover_50_ms.ts';
import { hubMessageCost } from './figures/hub_message_cost.ts';
import { idleCpu, idleGrowth } from './figures/idle.ts';
import { idleRss } from './figures/idle_rss_mb.ts';
import { install } from './figures/install_mb.ts';
import { deathKnown100, idleMessagesGrowth } from './figures/large_cluster.ts';
import { largeFailover, rowTaskGrowth } from './figures/large_rows.ts';
import { largeStateBlock } from './figures/large_state.ts';
import { largeStep } from './figures/large_step_ms.ts';
import { leaderFailover } from './figures/leader_failover_ms.ts';
import { leaderDeploy, leaderIdle, leaderLoss } from './figures/leader_work.ts';
import { messageReply } from './figures/message_reply_ms.ts';
import { metricsScrape } from './figures/metrics_scrape_ms.ts';
import { migrationPause } from './figures/migration_pause_ms.ts';
import { pageFirstView, pageSize, watchingCost } from './figures/page.ts';
import { placeGrowth, placeLatency, placeMillion, placePerSecond } from './figures/place.ts';
import { raftCutoff, raftFailover } from './figures/raft_failover_vs_etcd.ts';
import { raftRestart } from './figures/raft_restart_ms.ts';
import { raftReads64, raftWriteLatency, raftWrites64, raftWrites256 } from './figures/raft_vs_etcd.ts';
import { rebalance } from './figures/rebalance.ts';
import { discover } from './figures/registrants/discover_ms.ts';
import { siteJoin, siteJoinContainer } from './figures/sites/site_join_s.ts';
import { snapshotStall } from './figures/snapshots/snapshot_stall_ms.ts';
import { tracingCost } from './figures/tracing_cost.ts';
import { join40, up5 } from './figures/up.ts';
import { upgrade5, upgradeRefused } from './figures/upgrade/upgrade_5_s.ts';

/** All figures, in the order in which they run when none is named. */
export const figures: readonly Figure[] = [
  leaderFailover,
  agentFailover,
  hostFailover50,
  hostCutoff50,
  migrationPause,
  largeStateBlock,
  largeStep,
  rowTaskGrowth,
  largeFailover,
  agentTasks,
  clusterTasks,
  taskLatency,
  messageReply,
  hubMessageCost,
  tracingCost,
  agentsPerGb,
  stepTime,
  stepRate,
  flowResume,
  runSearch,
  sleepingRuns,
  gatewayOverhead,
  up5,
  upgrade5,
  upgradeRefused,
  joinProcess,
  joinContainer,
  siteJoin,
  siteJoinContainer,
  discover,
  revoked,
  install,
  idleRss,
  idleCpu,
  idleGrowth,
  join40,
  falseDeaths,
  idleMessagesGrowth,
  deathKnown100,
  raftWrites64,
  raftWrites256,
  raftWriteLatency,
  raftReads64,
  raftFailover,
  raftCutoff,
  raftRestart,
  placeMillion,
  placePerSecond,
  placeLatency,
  placeGrowth,
  rebalance,
  leaderIdle,
  leaderDeploy,
  leaderLoss,
  snapshotStall,
  deploy1000,
  backup1000,
  restore1000,
  metricsScrape,
  pageFirstView,
  pageSize,
  watchingCost,
];
