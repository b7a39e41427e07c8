import './time-view.css';
import { useEffect, useRef } from 'preact/hooks';
import { wallClock } from '../../timeline/model/clock.ts';
import { Timeline } from '../../timeline/timeline.ts';
import { type Known, LiveHistory } from './live-history.ts';
import { wording } from './wording.ts';

interface Props extends Known {
  onAgent(id: string): void;
}

/** A timeline in an element, and the translation that feeds it. */
function open(host: HTMLElement, first: Known, onAgent: Props['onAgent']) {
  const live = new LiveHistory();
  /** How far the nodes' clock is known to be ahead of the browser's. The present must not lie before an event. */
  let aheadMs = 0;
  const now = (): number => Date.now() + aheadMs;
  const historyOf = (known: Known) => {
    const history = live.update(known, now());
    aheadMs = Math.max(aheadMs, history.endMs - Date.now());
    return history;
  };
  const timeline = new Timeline(host, historyOf(first), {
    clock: wallClock,
    wording,
    keyScope: host,
    describe: (event) => live.describe(event),
    storyOf: (event) => live.storyOf(event),
    now,
    onAgent,
  });
  return { show: (known: Known) => timeline.show(historyOf(known)), close: () => timeline.close() };
}

/** The cluster over time: a lane for each node, with its states, agents and events. It follows the present. */
export function TimeView({ nodes, events, agents, self, onAgent }: Props) {
  const host = useRef<HTMLDivElement>(null);
  const opened = useRef<ReturnType<typeof open> | undefined>(undefined);
  const latest = useRef(onAgent);
  latest.current = onAgent;
  useEffect(() => {
    const known = { nodes, events, agents, self };
    if (opened.current !== undefined) opened.current.show(known);
    else if (host.current !== null) opened.current = open(host.current, known, (id) => latest.current(id));
  }, [nodes, events, agents, self]);
  useEffect(() => () => opened.current?.close(), []);
  return <div class="time-view" ref={host} />;
}
