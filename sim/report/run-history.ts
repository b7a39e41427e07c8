import { formatMs } from '../../timeline/model/clock.ts';
import type { History, Landmark } from '../../timeline/model/history.ts';
import type { Wording } from '../../timeline/settings.ts';
import type { Recording } from '../run/recording.ts';

const stretchShare = 0.04;
const stretchMsMin = 1_000;
const stretchMsMax = 10_000;
/** Share of the range that lies after the violation, so that its symbol is not at the edge. */
const afterShare = 0.12;

/** The range of time to show first for a run with a violation. */
export function stretchBefore(violationMs: number, durationMs: number): { fromMs: number; toMs: number } {
  const stretchMs = Math.min(stretchMsMax, Math.max(stretchMsMin, durationMs * stretchShare));
  return { fromMs: violationMs - stretchMs * (1 - afterShare), toMs: violationMs + stretchMs * afterShare };
}

/** Time of the violation; the end of the run if no event was recorded for it. */
export function violationMsOf({ verdict, events, durationMs }: Recording): number | undefined {
  const broken = events.find(({ kind }) => kind === 'violation');
  return broken?.atMs ?? (verdict.ok ? undefined : durationMs);
}

/** A recorded run as the timeline takes it. Its events are those of the recording, not copies. */
export function historyOf({ durationMs, nodes, agents, events, spans }: Recording): History {
  const colours = new Map(agents.map((agent, index) => [agent, index]));
  return {
    startMs: 0,
    endMs: durationMs,
    nodes,
    events: events.toSorted((a, b) => a.atMs - b.atMs || a.step - b.step),
    spans: spans.map((span) => ({ ...span, colour: colours.get(span.agent ?? '') ?? 0 })),
    moves: [],
  };
}

/** The violation of a run; undefined if every promise held. */
export function landmarkOf(recording: Recording): Landmark | undefined {
  const atMs = violationMsOf(recording);
  if (atMs === undefined) return undefined;
  const label = `Promise broken at ${formatMs(atMs, 1)}`;
  return { atMs, label, button: 'Before violation', ...stretchBefore(atMs, recording.durationMs) };
}

export const wording: Wording = {
  world: 'World',
  whole: 'Whole run',
  kinds: {
    violation: 'a promise was broken',
    fault: 'a fault was injected: a crash, a cut, a pause, a bad disk, or an order of the operator',
    mend: 'a fault was repaired: a restart, an end of a pause, a healed cut',
    report: 'a node reported this: a decision of the log, or something that only it saw',
    request: 'a user asked for something, and what came of it',
    acknowledged: 'a task was acknowledged to its client',
    phase: 'a phase of the run begins',
  },
  samples: [
    ['leading', 'leads', 'the node is the leader, in the term that is written there'],
    ['off', 'off', 'striped: the machine is off'],
    ['paused', 'paused', 'dotted: the process stands still, and does not know it'],
    ['cut', 'cut off', 'dashed frame: the network lets nothing through to the nodes that are named'],
    ['agent', 'agent', 'an instance of the agent exists on the node; each agent has a colour'],
    [
      'message',
      'messages',
      'from sender to receiver, in their slice of time; thicker when there are more; of very many, the thickest',
    ],
    ['lost', 'lost', 'dashed line: some or all of these messages were lost'],
  ],
};
