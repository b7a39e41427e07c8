import { describe, expect, it } from 'vitest';
import { majorityOf } from '../../consensus/quorum.ts';
import { entryText } from './narrator.ts';
import { logOf } from './single.ts';
import { Stage } from './stage.ts';

/** The logs of the paper's figure 7, as terms; the first entry is the configuration. */
const logs: Record<string, number[]> = {
  leader: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
  a: [1, 1, 1, 4, 4, 5, 5, 6, 6],
  b: [1, 1, 1, 4],
  c: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
  d: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
  e: [1, 1, 1, 4, 4, 4, 4],
  f: [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
};
const ids = Object.keys(logs);

function sevenServers(): Stage {
  const stage = new Stage({}, () => 0.5);
  for (const [id, [, ...terms]] of Object.entries(logs)) stage.add(id, logOf(ids, terms), { term: 7, vote: '' });
  return stage;
}

/**
 * Lets one node stand for election, and all nodes reply and write until nothing is left to do. Returns its voters in
 * term 8.
 */
function campaign(stage: Stage, candidate: string): string[] {
  const voters: string[] = [];
  stage.wake(candidate);
  for (let isBusy = true; isBusy;) {
    const [envelope] = stage.wire;
    if (envelope?.message.type === 'voteReply') {
      const { granted, term, pre } = envelope.message.body;
      if (granted && !pre && term === 8) voters.push(envelope.from);
    }
    if (envelope !== undefined) stage.deliver(envelope);
    const saved = ids.filter((id) => stage.save(id));
    isBusy = envelope !== undefined || saved.length > 0;
  }
  return voters;
}

describe('figure 7 of the Raft paper', () => {
  it.each([
    ['leader', 'abef'],
    ['a', 'bef'],
    ['c', 'abef', 'leader'],
    ['d', 'abcef', 'leader'],
  ])('node %s may lead term 8, and all other logs become equal to its own', (candidate, names, also = '') => {
    const stage = sevenServers();
    const voters = campaign(stage, candidate);
    expect(voters.sort()).toEqual([...names, ...(also ? [also] : [])].sort());
    expect(voters.length + 1).toBeGreaterThanOrEqual(majorityOf(ids.length));
    const own = [...(logs[candidate] ?? []), 8];
    for (const id of ids) expect([id, stage.actor(id).disk.entries.map(({ term }) => term)]).toEqual([id, own]);
    const told = (id: string): string[] => stage.actor(id).disk.entries.map(entryText);
    for (const id of ids) expect(told(id)).toEqual(told(candidate));
  });

  it.each([
    ['b', 'f'],
    ['e', 'bf'],
    ['f', ''],
  ])('node %s cannot win: the voters for it (%s) are no majority', (candidate, names) => {
    const stage = sevenServers();
    const would: string[] = [];
    stage.wake(candidate);
    for (const envelope of [...stage.wire]) stage.deliver(envelope);
    for (const envelope of [...stage.wire]) {
      if (envelope.message.type === 'voteReply' && envelope.message.body.granted) would.push(envelope.from);
      stage.deliver(envelope);
    }
    expect(would.sort()).toEqual([...names]);
    expect([stage.node(candidate).role, stage.node(candidate).term]).not.toContain('leader');
    expect(ids.every((id) => stage.node(id).term === 7)).toBe(true);
  });
});
