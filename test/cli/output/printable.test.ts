import { expect, test } from 'vitest';
import { CommandRefused } from '../../../node/cli/output/command-error.ts';
import { type Console, print, printError } from '../../../node/cli/output/output.ts';

test("an agent's error in an answer or a refusal neither clears the terminal nor sets its title", () => {
  let written = '';
  const stream = { write: (text: string) => (written += text) };
  const console = { out: stream, err: stream } as unknown as Console;
  const text = '\u001b[31mfailed\u001b[39m:\n\t\u001b[2J\u001b]0;title\u0007\r';
  print(console, false, {}, () => text);
  printError(console, false, new CommandRefused(text));
  expect(written).toBe('\u001b[31mfailed\u001b[39m:\n\t [2J ]0;title  \n'.repeat(2));
});
