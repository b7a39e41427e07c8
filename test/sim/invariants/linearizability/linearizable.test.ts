import { describe, expect, test } from 'vitest';
import { Linearizable } from '../../../../sim/invariants/linearizability/linearizable.ts';

/** A checker whose clock advances by a millisecond with each reading. */
function watching() {
  let nowMs = 0;
  const now = (): number => ++nowMs;
  const checker = new Linearizable(now);
  const task = (serial: number, client = 'one') =>
    checker.clients.called('counter', client, { type: 'task', serial }, now());
  const told = (id: number, total: number) => checker.clients.returned(id, { type: 'task', total }, now());
  const read = (total: number, ...serials: number[]): void => {
    const id = checker.clients.called('counter', 'reader', { type: 'read' }, now());
    const counts = Object.fromEntries(serials.map((serial) => [serial, 1]));
    checker.clients.returned(id, { type: 'read', total, counts }, now());
  };
  const deploy = (request: string) => checker.commands.called('extra', { type: 'deploy', request });
  const remove = () => checker.commands.called('extra', { type: 'delete' });
  return { checker, ...checker.commands, task, told, read, deploy, remove };
}

describe('answers about an agent', () => {
  test('answers with one possible order are accepted, even if some are missing', () => {
    const { checker, task, told, read } = watching();
    const [one, two, lost] = [task(1), task(2, 'two'), task(3, 'three')];
    told(two, 1);
    told(one, 2);
    read(3, 1, 2, 3);
    checker.clients.unknown(lost);
    checker.finish();
    expect(checker.undecided).toEqual([]);
  });

  test('a history whose recording stopped at the limit is undecided', () => {
    const { checker, task, told, read } = watching();
    checker.clients.unknown(task(9_999));
    for (let serial = 1; serial <= 5_000; serial++) told(task(serial), serial);
    read(0);
    checker.finish();
    expect(checker.undecided).toEqual([
      { what: 'tasks and reads of counter', stopped: expect.stringContaining('5000 operations'), isSearched: true },
    ]);
  });

  test('a read that misses an acknowledged task is a violation', () => {
    const { checker, task, told, read } = watching();
    told(task(1), 1);
    told(task(2), 2);
    read(1, 1);
    expect(() => checker.finish()).toThrow('tasks and reads of counter cannot have happened one by one');
  });

  test('an answer that contradicts another one is a violation', () => {
    const { checker, task, told } = watching();
    told(task(1), 2);
    told(task(2), 1);
    expect(() => checker.finish()).toThrow('eventually-linearizable: tasks and reads of counter cannot have');
  });

  test('a read that shows more than a later one is a violation', () => {
    const { checker, task, read } = watching();
    task(1);
    read(1, 1);
    read(0);
    expect(() => checker.finish()).toThrow('tasks and reads of counter cannot have happened one by one');
  });
});

describe('answers about the name of an agent', () => {
  test('deployments under a free name are accepted', () => {
    const { checker, deploy, remove, returned } = watching();
    returned(deploy('a'), 'ok');
    returned(deploy('b'), 'agentExists');
    returned(remove(), 'ok');
    returned(remove(), 'agentUnknown');
    returned(deploy('c'), 'ok');
    returned(deploy('d'), 'agentUnplaceable');
    checker.finish();
  });

  test('two agents under one name are a violation', () => {
    const { checker, deploy, returned } = watching();
    returned(deploy('a'), 'ok');
    returned(deploy('b'), 'ok');
    expect(() => checker.finish()).toThrow('commands about extra cannot have happened one by one');
  });

  test('an unknown agent that was created and not deleted is a violation', () => {
    const { checker, deploy, remove, returned } = watching();
    returned(deploy('a'), 'ok');
    returned(remove(), 'agentUnknown');
    expect(() => checker.finish()).toThrow('commands about extra cannot have happened one by one');
  });

  test('a deletion with an unknown outcome may explain a free name', () => {
    const { checker, deploy, remove, returned, unknown } = watching();
    returned(deploy('a'), 'ok');
    unknown(remove());
    returned(remove(), 'agentUnknown');
    checker.finish();
  });
});
