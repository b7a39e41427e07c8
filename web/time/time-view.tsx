import './time-view.css';
import { useEffect, useRef } from 'preact/hooks';
import { wallClock } from '../../timeline/model/clock.ts';
import { Timeline } from '../../timeline/timeline.ts';
import { type Known, LiveHistory } from './live-history.ts';
import { wording } from './wording.ts';

interface Props extends Known {
  onAgent(id: string): void;
  /** When the page lost its node. The bars end there, since nothing is known of the time after it. */
  lostAtMs?: number | undefined;
}

/** A timeline in an element, and the translation that feeds it. */
function open(host: HTMLElement, first: Known, latest: () => Props) {
  const live = new LiveHistory();
  /** How far the nodes' clock is known to be ahead of the browser's. The present must not lie before an event. */
  let aheadMs = 0;
  const now = (): number => (latest().lostAtMs ?? Date.now()) + aheadMs;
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
    onAgent: (id) => latest().onAgent(id),
  });
  return { show: (known: Known) => timeline.show(historyOf(known)), close: () => timeline.close() };
}

/** The cluster over time: a lane for each node, with its states, agents and events. It follows the present. */
export function TimeView(props: Props) {
  const { nodes, events, agents, self, isCutOff } = props;
  const host = useRef<HTMLDivElement>(null);
  const opened = useRef<ReturnType<typeof open> | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const known = { nodes, events, agents, self, isCutOff };
    if (opened.current !== undefined) opened.current.show(known);
    else if (host.current !== null) opened.current = open(host.current, known, () => latest.current);
  }, [nodes, events, agents, self, isCutOff]);
  useEffect(() => () => opened.current?.close(), []);
  return <div class="time-view" ref={host} />;
}
