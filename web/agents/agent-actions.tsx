import { lossesOf, lossesText, type UnfinishedWork } from '../../node/lib/loss-text.ts';
import { pause } from '../../sdk/client/connection.ts';
import { goTo, linkTo } from '../client/address.ts';
import type { Agent } from '../client/answers.ts';
import { may } from '../client/caller.ts';
import { isCurrent } from '../client/connection.ts';
import { nodeName, nodes } from '../client/nodes.ts';
import { agentPath, request } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Action } from '../parts/action.tsx';

const movePollMs = 250;

/** Moves an agent, and returns it when the move has ended. Throws if the move fails or is cancelled. */
async function move(id: string, to: { target: string } | { container: true }): Promise<Agent> {
  const body = { ...to, wait: false };
  let { agent } = await request<{ agent: Agent }>(agentPath(id, '/migrate'), { method: 'POST', body });
  const since = agent.migration?.since;
  while (since !== undefined && agent.migration?.since === since) {
    await pause(movePollMs);
    agent = await request<Agent>(agentPath(id, '?consistency=leader')).catch(({ message }: Error) => {
      throw new Error(`The move of ${id} has begun, and its outcome is unknown. ${message}`);
    });
  }
  const end = agent.migration_end;
  if (end !== null && end.since === since)
    throw new Error(`${id} was not moved: ${end.reason}. Its state is unchanged.`);
  return agent;
}

function Move({ agent: { id, host, status } }: { agent: Agent }) {
  const targets = nodes.value?.filter((node) => node.status === 'active' && node.id !== host) ?? [];
  if (host === null || status === 'pending' || targets.length === 0) return null;
  const act = async (fields: FormData): Promise<string> => {
    const moved = await move(id, { target: String(fields.get('target')) });
    return `${id} has moved to ${moved.host_name}.`;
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
    const moved = await move(id, { container: true });
    return `${id} has moved to ${moved.container_name}.`;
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

/** Names the work that a deletion would lose. The cluster refuses to lose it unless the box is ticked. */
function LossConsent({ id }: { id: string }) {
  const { value, error } = useAnswer<UnfinishedWork>(agentPath(id, '/unfinished'), { everyMs: 1_000 });
  const lost =
    value === undefined && error === undefined ? '' : lossesText(lossesOf([[id, error ? undefined : value]]));
  if (lost === '') return null;
  return (
    <label class="note bad">
      <input type="checkbox" name="force" required /> Also lose {lost}
    </label>
  );
}

function Delete({ agent: { id } }: { agent: Agent }) {
  const act = async (fields: FormData): Promise<string> => {
    await request(agentPath(id, fields.has('force') ? '?force=true' : ''), { method: 'DELETE' });
    goTo(linkTo('agents'));
    return `${id} is deleted.`;
  };
  return (
    <Action verb="Delete" question={`Delete ${id}?`} role="operate" isFinal act={act}>
      <p>The agent stops, and its state is deleted on all holders. That cannot be undone.</p>
      <p>If the agent belongs to a group, the group replaces it by one with a new state.</p>
      <LossConsent id={id} />
    </Action>
  );
}

export function AgentActions({ agent }: { agent: Agent }) {
  if (!may('operate') || !isCurrent.value) return null;
  return (
    <div class="row">
      {agent.migration === null ? <Move agent={agent} /> : <CancelMove agent={agent} />}
      {agent.migration === null && <ChangeContainer agent={agent} />}
      <Delete agent={agent} />
    </div>
  );
}
