import type { Serial } from '../../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import type { Check } from '../../../kernel/interface/operation-check.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import { isObject } from '../../../lib/json.ts';
import { type RunNote, runNoteEvents } from '../../model/flows/run-note.ts';

const noteLengthMax = 4_096;

export const checkRunNote: Check = ({ note }) =>
  isObject(note) &&
  runNoteEvents.includes(note.event as RunNote['event']) &&
  typeof note.key === 'string' &&
  typeof note.text === 'string' &&
  isObject(note.details) &&
  JSON.stringify(note).length <= noteLengthMax
    ? undefined
    : 'note';

export function noteRun(
  { decisions }: { decisions: Decisions },
  { note }: OperationOf<'noteRun'>,
  by: Serial,
  done: Done<'noteRun'>,
): void {
  decisions.propose({ kind: 'runNote', note, by }, (result) =>
    done(result.ok ? { ok: true, result: { key: note.key } } : result),
  );
}
