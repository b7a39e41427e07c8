import { goTo, linkTo } from '../client/address.ts';
import type { Agent } from '../client/answers.ts';
import { may } from '../client/caller.ts';
import { nodeName, nodes, notReady } from '../client/nodes.ts';
import { agentPath, request } from '../client/request.ts';
import { Action } from '../parts/action.tsx';

function Move({ agent: { id, host, status } }: { agent: Agent }) {
  const targets = nodes.value?.filter((node) => node.status === 'active' && node.id !== host) ?? [];
  if (host === null || status === 'pending' || targets.length === 0) return null;
  const act = async (fields: FormData): Promise<string> => {
    const target = String(fields.get('target'));
    await request(agentPath(id, '/migrate'), { method: 'POST', body: { target, wait: false } });
    return `${id} moves to ${nodeName(target)}.`;
  };
  return (
    <Action verb="Move" question={`Move ${id}?`} role="operate" act={act}>
      <label class="field">
        <span>To the node</span>
        <select name="target">
          {targets.map((node) => (
            <option key={node.id} value={node.id}>
              {node.name}
            </option>
          ))}
        </select>
      </label>
      <p>
        The agent keeps running on {nodeName(host)} while its state is copied. Its tasks wait during the switch, and
        none is lost. If the move fails, the agent stays where it is.
      </p>
    </Action>
  );
}

function ChangeContainer({ agent: { id, container_name: container } }: { agent: Agent }) {
  if (container === null) return null;
  const act = async (): Promise<string> => {
    await request(agentPath(id, '/migrate'), { method: 'POST', body: { container: true, wait: false } });
    return `${id} leaves ${container}.`;
  };
  return (
    <Action verb="Change the container" question={`Move ${id} out of ${container}?`} role="operate" act={act}>
      <p>The agent's strategy chooses another container. Its tasks wait during the switch, and none is lost.</p>
    </Action>
  );
}

function CancelMove({ agent: { id, host_name: host } }: { agent: Agent }) {
  const act = async (): Promise<string> => {
    await request(agentPath(id, '/migration?unseal=false'), { method: 'DELETE' });
    return `${id} stays on ${host}.`;
  };
  return (
    <Action verb="Cancel the move" question={`Cancel the move of ${id}?`} role="operate" act={act}>
      <p>The agent stays on {host}, unless it has begun to switch meanwhile.</p>
    </Action>
  );
}

function Delete({ agent: { id } }: { agent: Agent }) {
  const act = async (): Promise<string> => {
    await request(agentPath(id), { method: 'DELETE' });
    goTo(linkTo('agents'));
    return `${id} is deleted.`;
  };
  return (
    <Action verb="Delete" question={`Delete ${id}?`} role="operate" isFinal act={act}>
      <p>The agent stops, and its state is deleted on all holders. That cannot be undone.</p>
      <p>If the agent belongs to a group, the group replaces it by one with a new state.</p>
    </Action>
  );
}

export function AgentActions({ agent }: { agent: Agent }) {
  if (!may('operate') || notReady.value !== undefined) return null;
  return (
    <div class="row">
      {agent.migration === null ? <Move agent={agent} /> : <CancelMove agent={agent} />}
      {agent.migration === null && <ChangeContainer agent={agent} />}
      <Delete agent={agent} />
    </div>
  );
}
