import { address, linkTo } from '../client/address.ts';
import type { ClusterNode } from '../client/answers.ts';
import { isCurrent } from '../client/connection.ts';
import { nodes } from '../client/nodes.ts';
import { request } from '../client/request.ts';
import { Action } from '../parts/action.tsx';
import { Details } from '../parts/details.tsx';
import { bytesText, countText, durationText, numberText, timeText } from '../parts/format.ts';
import { Facts } from '../parts/marks.tsx';
import { agentsOn, loadOf, NodeStatus, roleOf } from './node-status.tsx';

const withReason = (text: string, reason: string | null): string => (reason ? `${text}: ${reason}` : text);

function NodeFacts({ node }: { node: ClusterNode }) {
  const { id, health, exit, drain, labels, resources, reserved } = node;
  const load = loadOf(node);
  const left = drain && `${countText(drain.agents, 'agent')} and ${countText(drain.states, 'replica')} are left`;
  return (
    <Facts
      facts={{
        Ended: exit && `${timeText(exit.at_ms)}, with code ${exit.code}: ${exit.reason}`,
        Drain: drain && (drain.done ? 'done: the node may be switched off' : left),
        'Waits for': drain?.waits_for.join('; '),
        'Stays here': drain?.kept.join('; '),
        Role: withReason(roleOf(node) || 'no voter', node.voter_reason),
        Health: node.reachable && health && withReason(`${Math.round(health.score)} of 100`, health.reason),
        Agents: (
          <a href={linkTo('agents', undefined, { node: id })}>
            {numberText(agentsOn(node))} of at most {numberText(node.agents_max)}
          </a>
        ),
        Load: load && `${Math.round(load.cpu * 100)} % of a core, ${bytesText(load.memory_bytes)}`,
        Tasks: load && `${numberText(load.tasks_per_s)} a second, ${numberText(load.queue_depth)} waiting`,
        'Loop delay': load && durationText(load.loop_delay_ms),
        Reserved: Object.entries(resources)
          .map(([name, amount]) => `${name} ${reserved[name] ?? 0} of ${amount}`)
          .join(', '),
        Site: node.site,
        Machine: node.machine,
        Capabilities: node.capabilities.join(', '),
        Labels: Object.entries(labels)
          .map((pair) => pair.join('='))
          .join(', '),
        Taints: node.taints.join(', '),
        'Only for': node.dedicated.join(', '),
        Address: node.admin,
        Id: <code>{id}</code>,
      }}
    />
  );
}

function NodeActions({ node: { id, name, status, drain, voter, leader, membership } }: { node: ClusterNode }) {
  const path = `/nodes/${encodeURIComponent(id)}`;
  const undrain = async (): Promise<string> => {
    await request(`${path}/drain`, { method: 'DELETE' });
    return `${name} takes agents again.`;
  };
  const lead = async (): Promise<string> => {
    await request(`${path}/lead`, { method: 'POST' });
    return `${name} was told to stand for election.`;
  };
  if (membership !== 'alive' || !isCurrent.value) return null;
  return (
    <div class="row">
      {drain === null ? (
        <a class="button" href={linkTo('what-if', 'drain', { node: id })}>
          Plan a drain
        </a>
      ) : (
        <Action verb="Undo the drain" question={`Undo the drain of ${name}?`} role="operate" act={undrain}>
          <p>The node takes agents again. Agents that have left it come back only if a rebalance moves them.</p>
        </Action>
      )}
      <a class="button" href={linkTo('what-if', 'lose-node', { node: id })}>
        What if it is lost?
      </a>
      {voter && !leader && status === 'active' && (
        <Action verb="Make leader" question={`Make ${name} the leader?`} role="operate" act={lead}>
          <p>The present leader hands over to {name}. ReplicatedLog wait during the election; no agent moves.</p>
        </Action>
      )}
    </div>
  );
}

/** `wanted`: id or name of the node. */
export function NodeDetails({ wanted }: { wanted: string }) {
  const node = nodes.value?.find(({ id, name }) => id === wanted || name === wanted);
  const closeLink = linkTo('cluster', undefined, address.value.query);
  return (
    <Details title={node?.name ?? wanted} status={node && <NodeStatus node={node} />} closeLink={closeLink}>
      {node === undefined ? (
        <p class="empty">The cluster has no such node.</p>
      ) : (
        <>
          <NodeActions node={node} />
          <NodeFacts node={node} />
        </>
      )}
    </Details>
  );
}
