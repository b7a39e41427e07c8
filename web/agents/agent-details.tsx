import { address, linkTo } from '../client/address.ts';
import type { Agent } from '../client/answers.ts';
import { nodeName, notReady } from '../client/nodes.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { Details } from '../parts/details.tsx';
import { bytesText } from '../parts/format.ts';
import { Facts, Tabs } from '../parts/marks.tsx';
import { AgentActions } from './agent-actions.tsx';
import { AgentStatus } from './agent-status.tsx';
import { versionOf } from './agent-version.ts';
import { panels } from './panels.ts';

function AgentFacts({ agent }: { agent: Agent }) {
  const { host, holders, failures, state_bytes: bytes, stored_bytes: storedBytes } = agent;
  return (
    <Facts
      facts={{
        Type: `${agent.type}, version ${agent.version}`,
        [agent.status === 'pending' ? 'Last node' : 'Node']: host !== null && (
          <a href={linkTo('cluster', host)}>{nodeName(host)}</a>
        ),
        Container: agent.remote && (agent.container_name ?? 'none'),
        Holders: holders.map(nodeName).join(', '),
        Replicas: failures?.text,
        'State size': bytes !== null && bytesText(bytes),
        'Each replica on disk': storedBytes !== null && bytesText(storedBytes),
        Needs: agent.capabilities.join(', '),
        Topics: agent.topics.join(', '),
      }}
    />
  );
}

/** One agent, with a tab for each panel. */
export function AgentDetails({ id }: { id: string }) {
  const { query } = address.value;
  // Only the leader and the host know how many failures the agent tolerates.
  const consistency = notReady.value === undefined ? '?consistency=leader' : '';
  const answer = useAnswer<Agent>(agentPath(id, consistency), { version: versionOf(id) });
  const agent = answer.error?.code === 'agentUnknown' ? undefined : answer.value;
  const shown = panels.find(({ name }) => name === query.panel) ?? panels[0];
  const tabs = panels.map(({ name, title }) => ({
    title,
    link: linkTo('agents', id, { ...query, panel: name }),
    isCurrent: name === shown?.name,
  }));
  const obstacle = agent && shown?.obstacleOf(agent);
  const status = agent && (
    <AgentStatus agent={{ ...agent, stuck: agent.stuck !== null, moving: agent.migration !== null }} />
  );
  return (
    <Details title={id} status={status} closeLink={linkTo('agents', undefined, query)}>
      <Answered answer={agent === undefined && answer.error ? { error: answer.error } : answer}>
        {(value) => (
          <>
            <AgentFacts agent={value} />
            <AgentActions agent={value} />
            <Tabs label="About the agent" tabs={tabs} />
            {obstacle ? <p class="note warn">{obstacle}</p> : shown && <shown.Content key={id} agent={id} />}
          </>
        )}
      </Answered>
    </Details>
  );
}
