import type { Wording } from '../../timeline/settings.ts';

/** What the symbols and bars of the timeline mean in a live cluster. */
export const wording: Wording = {
  world: 'Cluster',
  whole: 'All',
  kinds: {
    error: 'an operator must act',
    fault: 'an operator should look, or a node is suspected',
    mend: 'a node joined or came back, or a fault is over',
    move: 'a step of a planned move of agents',
    report: 'a decision of the log, or something that a node saw',
    request: 'an operator asked for something, such as a deployment or a drain',
  },
  samples: [
    ['leading', 'leads', 'the node is the leader, in the term that is written there'],
    ['off', 'off', 'striped: the node was declared dead, or has left'],
    ['paused', 'paused', 'dotted: the process stood still'],
    ['cut', 'cut off', 'dashed frame: the answering node hears no majority; bars that it cannot know have a gap'],
    ['draining', 'draining', 'everything is moved away from the node, or has been'],
    ['degraded', 'degraded', 'the node is slow, and gets no new agents'],
    ['agent', 'agent', 'the agent runs on the node; without a solid left edge, since before the oldest event'],
    ['away', 'away', 'dashed frame: the agent answers no tasks; the label says for how long, and why'],
    ['move', 'arrow', 'the agent goes to another node; the newest 60 in view are drawn'],
    ['crowd', 'more agents', 'the lane has no rows left; the filter gives an agent a row'],
  ],
};
