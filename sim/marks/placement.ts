import type { NodeId } from '../../node/kernel/wire/message.ts';
import { because, refused } from './observations.ts';
import type { Scene } from './scene.ts';
import { MarkTable } from './table.ts';

const isPicky = (agent: string): boolean => agent.startsWith('picky-');
const offerOf = ({ world }: Scene, node: NodeId) => world.host(node).profile.offer;

/** Whether an agent with constraints gets another host. */
function changesHost({ agent, host }: { agent: string; host: NodeId }, { ledger }: Scene): boolean {
  return isPicky(agent) && (ledger.agents.get(agent)?.placement?.host ?? host) !== host;
}

/** Agents with constraints, and nodes with taints. */
export const placementMarks = new MarkTable()
  .mark('moved-to-a-tainted-node', 'An agent got another host, whose taint it tolerates.')
  .on('agentPlaced', (it, scene) => changesHost(it, scene) && offerOf(scene, it.host)?.taints.length)
  .mark('moved-to-a-dedicated-node', 'An agent got another host, which is dedicated to its type.')
  .on('agentPlaced', (it, scene) => changesHost(it, scene) && offerOf(scene, it.host)?.dedicated.length)
  .mark('move-refused-by-a-constraint', 'An operator wanted to move an agent with constraints to an unsuitable node.')
  .on('answered', (it) => {
    const { operation } = it;
    return operation.type === 'migrate' && isPicky(operation.agent) && refused('migrate', 'nodeNotEligible')(it);
  })
  .mark('placed-after-constraints-held-it-up', 'An agent with constraints was placed after no node could take it.')
  .on('agentPlaced', ({ agent }, { ledger }) => isPicky(agent) && ledger.agents.get(agent)?.wasPending)
  .mark('gang-had-no-room', 'Agents that are placed together waited, as there was no room for all of them.')
  .on('agentPending', because(/^there is no room for all/))
  .mark('preempted-for-a-constraint', 'An agent with constraints preempted another one.')
  .on('agentPlaced', ({ agent, gaveWay }) => isPicky(agent) && gaveWay)
  .mark('moved-for-its-group', 'An agent began to move because its host did not meet the new needs of its group.')
  .on('migrationBegun', because(/^the requirements of group .* have changed$/))
  .mark('group-command-was-stale', 'A command for a group was refused because it expected another number of agents.')
  .on('answered', ({ outcome }) => !outcome.ok && outcome.error.code === 'groupChanged')
  .mark('branch-with-constraints-on-another-node', "A branch with constraints began on another node than its agent's.")
  .on('branchBegan', ({ agent }, scene) => changesHost({ agent, host: scene.node }, scene));
