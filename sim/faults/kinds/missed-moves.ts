import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes } from '../../../node/lib/bytes.ts';
import type { Scene } from './fault.ts';
import { crashFor, hosted, isolate, separate, soon } from './moves.ts';

const { hostSilentMs } = defaultSettings;
/** Enough log entries for a snapshot to replace the log, in runs that compact it early. */
const decisions = 60;
/** Several agents are deployed, since one with a single holder or on the leader does not suit the fault. */
const deployments = 3;

interface Plot {
  agent: string;
  host: NodeId;
  /** Lets the host hear the other nodes again. */
  heal(): void;
}

/**
 * The host of an agent can send but not receive, so that the agent continues elsewhere. Then another leader, which has
 * not noticed the silence yet, places the agent on that host again. The host learns of both moves at once, from a
 * snapshot where the log is short.
 */
export function missMoves(scene: Scene): void {
  if (scene.variant === 'missedDeletion') return missDeletion(scene);
  const { world, losses, lastsMs } = scene;
  const [found] = hosted(scene);
  if (found === undefined) return;
  const { agent, host } = found;
  const others = world.nodes.filter((node) => node !== host);
  if (!losses.isQuorum(new Set(others))) return;
  world.act('fault', host, `it hears of no decision about ${agent}`);
  const heal = separate(scene, others, [host], 2 * hostSilentMs + lastsMs);
  const isElsewhere = (): boolean => (losses.ledger.agents.get(agent)?.active?.host ?? host) !== host;
  soon(scene, isElsewhere, () => changeLeader(scene, { agent, host, heal }), 2 * hostSilentMs);
}

function changeLeader(scene: Scene, plot: Plot): void {
  const { world, losses, operators, random } = scene;
  const { ledger } = losses;
  const { agent, host } = plot;
  const now = ledger.agents.get(agent)?.active?.host ?? host;
  const leads = ledger.leader;
  const next = random.shuffle(ledger.voters.filter((node) => ![host, now, leads].includes(node)))[0];
  if (next === undefined) return;
  // Gives the agent some tasks on its new host, whose effects must not be lost.
  for (let atMs = 0; atMs < 500; atMs += 100) scene.mend(atMs, () => scene.poke(agent, now));
  scene.mend(600, () => {
    world.act('fault', 'world', `an operator wants ${next} to lead`);
    operators.ask({ type: 'lead', node: next });
    soon(
      scene,
      () => ledger.leader !== leads,
      () => giveBack(scene, plot, now),
    );
  });
}

function giveBack(scene: Scene, { agent, host, heal }: Plot, now: NodeId): void {
  const { losses, lastsMs } = scene;
  crashFor(scene, now, lastsMs / 2);
  const isBack = (): boolean => losses.ledger.agents.get(agent)?.placement?.host === host;
  soon(scene, isBack, () => healAfterSnapshot(scene, heal));
}

/** An agent is deleted while its host is isolated. The agent has no tasks, so only the log tells the host to stop it. */
function missDeletion(scene: Scene): void {
  const { world, losses, operators, lastsMs } = scene;
  const idle = () => hosted(scene).find(({ agent }) => operators.existingAgents.includes(agent));
  const remove = (): void => {
    const found = idle();
    const others = world.nodes.filter((node) => node !== found?.host);
    if (found === undefined || !losses.isQuorum(new Set(others))) return;
    const { agent, host } = found;
    world.act('fault', host, `it does not hear of the deletion of ${agent}`);
    const heal = isolate(scene, [host], others, 2 * hostSilentMs + lastsMs);
    operators.remove(agent);
    // The leader keeps its log for a follower that has only just fallen silent.
    const isGone = (): boolean =>
      !losses.ledger.agents.has(agent) && losses.ledger.members.get(host)?.membership !== 'alive';
    soon(scene, isGone, () => healAfterSnapshot(scene, heal), 2 * hostSilentMs);
  };
  if (idle() === undefined) for (let i = 0; i < deployments; i++) operators.deploy();
  soon(scene, () => idle() !== undefined, remove);
}

function healAfterSnapshot(scene: Scene, heal: () => void): void {
  for (let i = 0; i < decisions; i++) scene.operators.ask({ type: 'kvPut', key: 'busy', value: noBytes });
  scene.mend(300, heal);
}
