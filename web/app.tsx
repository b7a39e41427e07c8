import { AgentDetails } from './agents/agent-details.tsx';
import { address } from './client/address.ts';

/** The whole page. */
export function App() {
  const { view, item } = address.value;
  return (
    <main class="stack">
      <h1>Conclave</h1>
      {view === 'agents' && item !== undefined && <AgentDetails id={item} />}
    </main>
  );
}
