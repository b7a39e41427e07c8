import { address, linkTo } from '../client/address.ts';
import { panels } from './panels.ts';

/** One agent, with a tab for each panel. */
export function AgentDetails({ id }: { id: string }) {
  const { query } = address.value;
  const shown = panels.find(({ name }) => name === query.panel) ?? panels[0];
  return (
    <section class="card stack" aria-label={`Agent ${id}`}>
      <h2>{id}</h2>
      <nav class="row" aria-label="Panels">
        {panels.map(({ name, title }) => (
          <a key={name} href={linkTo('agents', id, { ...query, panel: name })}>
            {title}
          </a>
        ))}
      </nav>
      {shown && <shown.Content key={id} agent={id} />}
    </section>
  );
}
