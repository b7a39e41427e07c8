import { createInterface } from 'node:readline/promises';
import { FleetError } from '../../../docker/fleet.ts';
import { Unconfirmed } from './command-error.ts';
import { type Console, exitCodes } from './output.ts';

/** Ways in which the user can agree. */
export interface Consent {
  yes?: boolean | undefined;
  /** Whether the user may be asked, because standard input is read for nothing else. */
  mayAsk?: boolean;
}

/**
 * Makes sure that the user agrees to a deletion: with `--yes`, or by an answer on the terminal. `statement` is a sentence
 * that names what is lost. Throws `Unconfirmed` otherwise, and `FleetError` after Ctrl-C.
 */
export async function confirm(
  statement: string,
  { yes, mayAsk = true }: Consent,
  { err }: Pick<Console, 'err'>,
  input: NodeJS.ReadableStream & { isTTY?: boolean } = process.stdin,
): Promise<void> {
  if (yes === true) return;
  const isTerminal = mayAsk && input.isTTY === true && (err as { isTTY?: boolean }).isTTY === true;
  if (!isTerminal) throw new Unconfirmed(`${statement} Nothing was changed. Add --yes to confirm.`);
  using terminal = createInterface({ input, output: err });
  const interrupted = new Promise<'Ctrl-C'>((resolve) => terminal.once('SIGINT', () => resolve('Ctrl-C')));
  // Newer versions of Node reject the question after Ctrl-D, and others leave it open.
  const closed = new Promise<'Ctrl-D'>((resolve) => terminal.once('close', () => resolve('Ctrl-D')));
  const reply = terminal.question(`${statement} Continue? [y/N] `).catch(() => closed);
  const answer = await Promise.race([reply, interrupted, closed]);
  // These keys leave the cursor behind the question.
  if (answer.startsWith('Ctrl-')) err.write('\n');
  if (answer === 'Ctrl-C') throw new FleetError('Interrupted. Nothing was changed.', exitCodes.interrupted);
  if (!/^y(es)?$/i.test(answer.trim())) throw new Unconfirmed('Nothing was changed.');
}
