import { expect, test } from 'vitest';
import { entryKinds, Raft } from '../../../consensus/raft.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys, writeEntry, writeJson } from '../../../node/kernel/log/records.ts';
import { type Command, encodeCommand } from '../../../node/kernel/state/command.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';

const addressOf = (node: NodeId): string => `/dns4/${node}/tcp/7000`;
const profileOf = (name: NodeId) => ({
  name,
  addresses: [addressOf(name)],
  site: '',
  capabilities: [],
  admin: '',
  agentsMax: 1,
});

/** The disk of a member, with a committed log in which these nodes joined one after the other and some left. */
function diskOf(members: NodeId[], left: NodeId[]): Map<string, Uint8Array> {
  const founded = Raft.bootstrapEntries({ voters: members, learners: [] });
  const commands: Command[] = [
    ...members.map(
      (node): Command => ({ kind: 'memberJoin', node, boot: 1, start: node, profile: profileOf(node), atMs: 0 }),
    ),
    ...left.flatMap((node): Command[] => [
      { kind: 'drainBegin', node, boot: 1, deadlineMs: undefined, atMs: 0 },
      { kind: 'memberLeft', node, boot: 1, atMs: 0 },
    ]),
  ];
  const entries = commands.map((command, at) => ({
    index: founded.length + 1 + at,
    term: 1,
    kind: entryKinds.command,
    data: encodeCommand(command),
  }));
  const writes = [
    writeJson(keys.boot, 1),
    writeJson(keys.cluster, 'c.1'),
    writeJson(keys.hardState, { term: 1, vote: '' }),
    writeJson(keys.committed, { index: founded.length + entries.length, term: 1 }),
    ...[...founded, ...entries].map(writeEntry),
  ];
  return new Map(writes.flatMap(({ key, value }) => (value === undefined ? [] : [[key, value]])));
}

const restarted = (records: Map<string, Uint8Array>, join: string[] = []): Node =>
  new Node({
    modules,
    id: 'n1',
    start: 'again',
    profile: profileOf('n1'),
    records,
    rows: new MemoryRows(),
    join,
    expect: 0,
    random: () => 0.5,
    at: { nowMs: 0, wallMs: 0 },
  });

test.each<[string, NodeId[]]>([
  ['since its join addresses may be gone for good', []],
  ['including those that had left, since they may be back', ['n2']],
])('a restarted node dials every node in its log, %s', (_why, left) => {
  const gone = addressOf('gone');
  const node = restarted(diskOf(['n1', 'n2', 'n3'], left), [gone]);
  const tried = new Set<string>();
  for (let nowMs = 0; nowMs <= 10_000; nowMs += 100) {
    // Only the nodes that it keeps dialling count.
    if (nowMs === 1_000) tried.clear();
    for (const effect of node.handle({ type: 'wake' }, { nowMs, wallMs: nowMs })) {
      if (effect.type === 'persist') node.handle({ type: 'persisted', id: effect.id }, { nowMs, wallMs: nowMs });
      if (effect.type === 'dialAddress') tried.add(effect.address);
      if (effect.type === 'dial') for (const address of effect.addresses) tried.add(address);
    }
  }
  expect([...tried].sort()).toEqual([gone, addressOf('n2'), addressOf('n3')].sort());
});

test('a member that sends requests but hears no answer is suspected, and one that answers probes is not', () => {
  const node = restarted(diskOf(['n1', 'n2', 'n3'], []));
  const suspected = new Set<NodeId>();
  const handle = (event: Event, nowMs: number): void => {
    for (const effect of node.handle(event, { nowMs, wallMs: nowMs })) {
      if (effect.type === 'persist') handle({ type: 'persisted', id: effect.id }, nowMs);
      if (effect.type !== 'send') continue;
      const { to, message } = effect;
      if (message.type === 'rumor' && message.body.suspect) suspected.add(message.body.subject);
      if (to === 'n3' && message.type === 'probe') {
        const body = { sequence: message.body.sequence, subject: to, reachable: true };
        handle({ type: 'message', from: to, cluster: 'c.1', message: { type: 'probeAck', body } }, nowMs);
      }
    }
  };
  for (const other of ['n2', 'n3']) handle({ type: 'connected', node: other }, 0);
  const hello = { boot: 1, profile: profileOf('n2'), known: [], wants: true, incarnation: 0 };
  const join = { node: 'n2', boot: 2, start: 'new', profile: profileOf('n2') };
  for (let nowMs = 0; nowMs <= 5_000; nowMs += 100) {
    handle({ type: 'wake' }, nowMs);
    for (const message of [
      { type: 'hello', body: hello },
      { type: 'join', body: join },
    ] as const)
      handle({ type: 'message', from: 'n2', cluster: 'c.1', message }, nowMs);
  }
  expect([...suspected]).toEqual(['n2']);
});
