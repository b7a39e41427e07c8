import { describe, expect, test } from 'vitest';
import { type Assignment, nameOf, rulesOf } from '../../../node/agents/hosting/assignment.ts';

const assignment: Assignment = {
  agent: 'a',
  agentType: 't',
  source: '',
  created: 7,
  epoch: 9,
  holders: ['n1', 'n2', 'n3'],
  previousReplicas: undefined,
  planned: false,
};
const branch = { id: 'b1', base: { epoch: 3, sequence: 4 } };

describe('the rules for the history of an instance', () => {
  test('each part of a branch, and an agent after an accepted loss, has a sender id of its own', () => {
    const senders = [
      rulesOf(assignment),
      rulesOf({ ...assignment, epoch: 12 }),
      rulesOf({ ...assignment, epoch: 15, restoredAtIndex: 14 }),
      rulesOf({ ...assignment, epoch: 4_096, branch }),
      rulesOf({ ...assignment, epoch: 8_200, branch }),
    ].map(({ sender }) => sender);
    expect(senders).toEqual(['a:7', 'a:7', 'a:7.14', 'a:b1:7.4096', 'a:b1:7.8200']);
  });

  test('a step of an agent needs a majority of its replicas, and a step of a branch needs all of them', () => {
    expect(rulesOf(assignment).quorum(3)).toBe(2);
    expect(rulesOf({ ...assignment, branch }).quorum(3)).toBe(3);
  });

  test('an instance of a branch has another name than that of its agent', () => {
    expect([nameOf(assignment), nameOf({ ...assignment, branch })]).toEqual(['a', 'a~b1']);
  });
});
