import { agentsIn, readMessageId } from '../../../node/agents/model/task-id.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';
import { separate } from './moves.ts';

/** Long enough for a move, and too short for the leader to give up on a silent host, ms. */
const stallMs = 800;
/** A move may be refused or come too late, so a strike has several tries. */
const triesMax = 3;

/**
 * The receiver of a message cannot copy its step to the other holders, and an operator moves the sender meanwhile. The
 * sender's new host repeats the message, whose result is known but not durable. A repetition by the old host would only
 * join the request that is still open.
 */
export function repeatMessage(scene: Scene, tries = triesMax): void {
  if (tries === 0) return;
  scene.next('message', (from, to, message) =>
    scene.mend(0, () => {
      if (moveSender(scene, from, to, message)) scene.mend(2 * stallMs, () => repeatMessage(scene, tries - 1));
      else repeatMessage(scene, tries);
    }),
  );
}

/** Returns false, and does nothing, if this message does not suit the fault. */
function moveSender(scene: Scene, from: NodeId, to: NodeId | undefined, message: Message | undefined): boolean {
  if (message?.type !== 'taskAsk') return false;
  const { world, losses, random } = scene;
  const { agents, leader } = losses.ledger;
  const { agent: receiver, task } = message.body;
  const [agent = ''] = agentsIn(readMessageId(task)?.sender ?? '').agents;
  const { host, holders = [] } = agents.get(receiver)?.active ?? {};
  if (host === undefined || host !== to || holders.length < 2 || agents.get(agent)?.active?.host !== from) return false;
  // A leader that is not heard could not commit the move.
  if (leader === undefined || leader === host || world.host(leader).state !== 'running') return false;
  // Checkers see an answer only if it leaves its node. A target that still hears the receiver's host is the quickest.
  const targets = random.shuffle(world.running).filter((node) => node !== from && node !== host);
  const target = targets.find((node) => !holders.includes(node)) ?? targets[0];
  if (target === undefined) return false;
  world.act(
    'fault',
    host,
    `it reaches no holder of ${receiver} while ${agent}, which sent ${task}, moves to ${target}`,
  );
  separate(scene, [host], holders, stallMs);
  world.request(leader, { type: 'migrate', agent, target });
  return true;
}
