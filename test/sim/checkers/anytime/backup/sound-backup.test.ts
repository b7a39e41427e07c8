import { expect, test } from 'vitest';
import { emptyMailbox, encodeMailbox } from '../../../../../node/agents/model/mailbox.ts';
import { joined } from '../../../../../node/lib/bytes.ts';
import { SoundBackup } from '../../../../../sim/checkers/anytime/backup/sound-backup.ts';
import { bytes } from '../../planted.ts';

const own = (...serials: number[]) =>
  bytes(JSON.stringify({ counts: Object.fromEntries(serials.map((one) => [one, 1])) }));
const backupWith = (...serials: number[]) =>
  new Map([
    ['a', { epoch: 1, sequence: 1, results: [], state: joined([own(...serials), encodeMailbox(emptyMailbox)]) }],
  ]);
const none = new Set<string>();

function acknowledge(checker: SoundBackup, serial: number): void {
  const task = { agent: 'a', task: 't' };
  const operation = { type: 'task', ...task, payload: bytes(`{"serial":${serial}}`), ttlMs: 1 } as const;
  checker.answered('n1', 'task', operation, { ok: true, result: { ...task, value: bytes('') } });
}

function read(checker: SoundBackup, ...serials: number[]): void {
  const operation = { type: 'state', agent: 'a', ttlMs: 1 } as const;
  checker.asked('n1', 'read', operation);
  const result = { agent: 'a', epoch: 1, sequence: 1, state: own(...serials) };
  checker.answered('n1', 'read', operation, { ok: true, result });
}

test('a backup may lack what was acknowledged after it began, and nothing that was before', () => {
  const checker = new SoundBackup(() => true);
  acknowledge(checker, 1);
  const judge = checker.begin();
  acknowledge(checker, 2);
  judge(backupWith(1), none);
  judge(new Map(), new Set(['a']));
  expect(() => judge(new Map(), none)).toThrow('lacks serial 1');
  expect(() => checker.begin()(backupWith(1), none)).toThrow('lacks serial 2');
});

test('a backup with a step that the agent loses later is a violation', () => {
  const checker = new SoundBackup(() => true);
  checker.begin()(backupWith(1, 2), none);
  read(checker, 1, 2, 3);
  expect(() => read(checker, 1, 3)).toThrow('a backup has serial 2, which a lacks later');
});

test('an agent that was read while a holder was away may lose the last step of the backup, but not lack an acknowledged one', () => {
  const checker = new SoundBackup(() => true);
  acknowledge(checker, 1);
  checker.begin()(backupWith(1, 2), none, ['a']);
  read(checker, 1, 3);
  expect(() => checker.begin()(backupWith(2), none, ['a'])).toThrow('lacks serial 1');
});
