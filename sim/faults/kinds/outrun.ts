import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';
import { crashFor, hosted, isolate, soon } from './moves.ts';

const { hostSilentMs } = defaultSettings;
const pokeEveryMs = 15;
const pokesMax = 40;

/**
 * A host is cut off while its clients go on, so its disk gets steps that no majority has. The agent continues elsewhere
 * and does less there. Then the old host is back and becomes a holder again, but the new one dies before it has copied
 * the state there.
 */
export function outrun(scene: Scene): void {
  const { world, losses, lastsMs, mend } = scene;
  for (const { agent, host } of hosted(scene)) {
    const others = world.nodes.filter((node) => node !== host);
    if (!losses.isQuorum(new Set(others))) continue;
    world.act('fault', host, `it is cut off, and its clients go on to use ${agent}`);
    const forMs = 2 * hostSilentMs + lastsMs;
    for (let i = 0; i < pokesMax; i++) mend(i * pokeEveryMs, () => scene.poke(agent, host));
    const heal = isolate(scene, [host], others, forMs);
    const active = () => losses.ledger.agents.get(agent)?.active;
    const isElsewhere = (): boolean => (active()?.host ?? host) !== host;
    soon(scene, isElsewhere, () => comeBack(scene, { agent, host, heal }), 2 * hostSilentMs);
    return;
  }
}

interface Plot {
  agent: string;
  host: NodeId;
  /** Ends the isolation of the old host. */
  heal(): void;
}

function comeBack(scene: Scene, { agent, host, heal }: Plot): void {
  const { world, losses, lastsMs } = scene;
  const active = () => losses.ledger.agents.get(agent)?.active;
  const now = active()?.host ?? host;
  scene.poke(agent, now);
  // The old host cannot join without the leader. A new host that leads must therefore fail right after the join.
  const isLeader = now === losses.ledger.leader;
  if (!isLeader) isolate(scene, [now], [host], lastsMs);
  heal();
  const isBack = (): boolean =>
    isLeader ? losses.ledger.members.get(host)?.membership === 'alive' : active()?.holders.includes(host) === true;
  soon(
    scene,
    () => isBack() && active()?.host === now,
    () => {
      world.act('fault', now, `it fails before ${host} has its state of ${agent}`);
      crashFor(scene, now, lastsMs);
    },
  );
}
