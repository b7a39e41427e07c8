import type { AgentRecord, ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import { runtimeName } from '../model/agent-type.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import type { AgentProgress, Rollout, RolloutView, TypeView } from '../model/rollout.ts';
import { taskLimits } from '../model/task.ts';
import { waitsForTaskText } from '../placement/explanation.ts';
import { whyPaused } from '../registry/availability.ts';
import { versionOf } from '../registry/type-version.ts';

const listedMax = 1_000;

type WaitsFor = (agent: AgentRecord) => string | undefined;

/** `waitsFor`: the task that has to end before an upgraded agent is settled, as far as that is known. */
export function typeView(state: ClusterState, type: TypeRecord, waitsFor: WaitsFor = () => undefined): TypeView {
  const agents = state.agents.ofType(type.type);
  const known = [versionOf(type), ...(type.others ?? []).map(({ version }) => version)].sort((a, b) => a - b);
  return {
    type: type.type,
    runtime: nodeCodeOf(type.source) ?? runtimeName(type),
    version: versionOf(type),
    previous: known.find((version) => version === type.previous),
    idsKeptMs: type.idsKeptMs ?? taskLimits.chosenIdsKeptMs,
    versions: known.map((version) => ({
      version,
      agents: agents.filter((agent) => versionOf(agent) === version).length,
    })),
    rollout: type.rollout && rolloutView(state, type.rollout, agents, waitsFor),
    rolloutEnd: type.rolloutEnd,
  };
}

export function typeViews(state: ClusterState, waitsFor: WaitsFor): TypeView[] {
  const views = [...state.types.values()].map((type) => typeView(state, type, waitsFor));
  return views.sort((a, b) => (a.type < b.type ? -1 : 1));
}

function rolloutView(
  state: ClusterState,
  rollout: Rollout,
  agents: readonly AgentRecord[],
  waitsFor: WaitsFor,
): RolloutView {
  const { since, sinceMs, from, to, phase, maxFailures, settleMs, reason, failed } = rollout;
  const counts: RolloutView['counts'] = {};
  const views: RolloutView['agents'] = [];
  for (const agent of agents) {
    const progress = progressOf(agent, rollout);
    counts[progress] = (counts[progress] ?? 0) + 1;
    const isThere = progress === 'upgraded' || progress === 'back';
    if (isThere || views.length >= listedMax) continue;
    const { upgrade, crashLoop, migrationEnd } = agent;
    const task = progress === 'settling' ? waitsFor(agent) : undefined;
    const waits = task && waitsForTaskText(task);
    const sealed = whySealed(state, agent) ?? whyPaused(state, agent);
    const ended = migrationEnd !== undefined && migrationEnd.since > since ? migrationEnd.reason : undefined;
    const why = upgrade?.stays ?? upgrade?.left ?? sealed ?? crashLoop?.reason ?? waits ?? ended;
    views.push({ agent: agent.id, version: versionOf(agent), progress, reason: why });
  }
  return { since, sinceMs, from, to, phase, maxFailures, settleMs, reason, failed, counts, agents: views };
}

/** A rollout waits for a sealed copy. Only an operator can end the wait for an orphaned one. */
function whySealed(state: ClusterState, agent: AgentRecord): string | undefined {
  if (agent.sealedFor === undefined) return undefined;
  if (!state.federation.isOrphaned(agent)) return 'it is sealed until its move between home and a site has ended';
  return `it is sealed for a move that can no longer end; "conclave agent ${agent.id}" says how to run or drop it`;
}

function progressOf(agent: AgentRecord, { since, to, phase }: Rollout): AgentProgress {
  const { upgrade, placement, active, migration } = agent;
  const isOf = upgrade?.rollout === since;
  const isThere = versionOf(agent) === to;
  if (isOf && upgrade.left !== undefined && active?.epoch !== placement?.epoch) return 'left';
  if (phase === 'forward') {
    if (!isThere) return migration?.version === to ? 'upgrading' : 'pending';
    if (!isOf || upgrade.settled) return 'upgraded';
    return active?.epoch === placement?.epoch ? 'settling' : 'upgrading';
  }
  if (!isOf) return isThere ? 'upgraded' : 'back';
  if (upgrade.stays !== undefined) return 'stays';
  return isThere || active?.epoch !== placement?.epoch ? 'going_back' : 'back';
}
