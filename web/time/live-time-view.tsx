import { useEffect, useState } from 'preact/hooks';
import { goTo, linkTo } from '../client/address.ts';
import { agents } from '../client/agents.ts';
import { lost } from '../client/connection.ts';
import { events, hasHistory, loadEvents } from '../client/events.ts';
import { nodes, notReady, self } from '../client/nodes.ts';
import { Refresher } from '../client/refresher.ts';
import { TimeView } from './time-view.tsx';

/** The view Time with the page's copy of the cluster. Other views need few events, so this one loads the rest. */
export function LiveTimeView() {
  const [state, setState] = useState<'loading' | 'loaded' | 'failed'>(hasHistory.peek() ? 'loaded' : 'loading');
  useEffect(() => {
    const stop = new AbortController();
    const load = async (): Promise<void> => {
      try {
        await loadEvents('info', stop.signal);
      } finally {
        setState(hasHistory.peek() ? 'loaded' : 'failed');
      }
    };
    if (!hasHistory.peek()) new Refresher({ refresh: load, pauseMs: () => 0 }, stop.signal).want();
    return () => stop.abort();
  }, []);
  if (state === 'loading') return <p class="empty">Loading…</p>;
  // The warnings alone would draw a wrong picture: a node that came back would still be dead.
  if (state === 'failed') {
    return (
      <p class="note warn" role="status">
        The node did not send its stored events. The page keeps asking for them.
      </p>
    );
  }
  return (
    <TimeView
      nodes={nodes.value ?? []}
      events={events.value}
      agents={agents.value}
      self={self.value}
      isCutOff={notReady.value !== undefined}
      lostAtMs={lost.value?.sinceMs}
      onAgent={(id) => goTo(linkTo('agents', id))}
    />
  );
}
