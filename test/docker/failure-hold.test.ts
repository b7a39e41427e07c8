import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pino } from 'pino';
import { beforeEach, describe, expect, it } from 'vitest';
import { FailureNote, holdAfterFailure } from '../../node/host/failure-hold.ts';

const minuteMs = 60_000;

describe('a node that its container engine restarts', () => {
  let directory: string;
  let note: FailureNote;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'conclave-hold-'));
    note = new FailureNote(directory);
    return () => rmSync(directory, { recursive: true });
  });

  it.each([64, 65, 67, 73, 77, 78])('is held after exit code %i, and the start after that retries', (code) => {
    expect(note.takeHold(0)).toBeUndefined();
    note.add(code, 1);
    expect(note.takeHold(2)).toMatchObject({ code });
    expect(note.takeHold(3)).toBeUndefined();
  });

  it('is held after the fifth other failure in ten minutes', () => {
    const holds = [69, 70, 74, 70, 1].map((code, at) => {
      note.add(code, at * minuteMs);
      return note.takeHold(at * minuteMs)?.code;
    });
    expect(holds).toEqual([undefined, undefined, undefined, undefined, 1]);
  });

  it('is not held for failures that are further apart', () => {
    for (let atMs = 0; atMs < 60 * minuteMs; atMs += 3 * minuteMs) {
      note.add(70, atMs);
      expect(note.takeHold(atMs)).toBeUndefined();
    }
  });

  it.each(['', '{"failures":7}', '{"failures":[null]}', 'null'])('starts when its note is %j', (text) => {
    writeFileSync(join(directory, 'failures'), text);
    expect(note.takeHold(0)).toBeUndefined();
  });

  it('is held when it could not count its failures', () => {
    writeFileSync(join(directory, 'file'), '');
    expect(new FailureNote(join(directory, 'file')).takeHold(0)).toMatchObject({ code: 78 });
  });

  it('refuses an unknown value of CONCLAVE_ON_FAILURE', async () => {
    const variables = { CONCLAVE_DATA: directory, CONCLAVE_ON_FAILURE: 'restart' };
    await expect(holdAfterFailure(variables, pino({ enabled: false }))).rejects.toThrow(/not one of exit, hold/);
  });
});
