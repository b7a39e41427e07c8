import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { confirm } from '../../../node/cli/output/confirm.ts';
import { Printed } from '../run.ts';

/** Asks on a terminal where the user presses these keys; returns the name and exit code of the error, if there is one. */
async function askWith(keys: string) {
  const input = Object.assign(new PassThrough(), { isTTY: true });
  const err = Object.assign(new Printed(), { isTTY: true });
  const asked = confirm('This deletes 2 agents with their states.', {}, { err }, input);
  input.write(keys);
  const error = await asked.catch((thrown: Error & { exitCode?: number }) => thrown);
  expect(err.text).toContain('This deletes 2 agents with their states. Continue? [y/N] ');
  return error && [error.name, error.exitCode, error.message];
}

test.each(['y\r', 'YES\r'])('the answer %j agrees to the deletion', async (keys) => {
  expect(await askWith(keys)).toBeUndefined();
});

test.each(['\r', 'n\r', 'yo\r', '\u0004'])('the answer %j, also Ctrl-D, changes nothing', async (keys) => {
  expect(await askWith(keys)).toEqual(['Unconfirmed', undefined, 'Nothing was changed.']);
});

test('Ctrl-C at the question ends the command as interrupted', async () => {
  expect(await askWith('\u0003')).toEqual(['FleetError', 130, 'Interrupted. Nothing was changed.']);
});
