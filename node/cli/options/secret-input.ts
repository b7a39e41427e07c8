import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { FleetError } from '../../../docker/fleet.ts';
import { fileText, isGarbled } from '../../lib/file-text.ts';
import { UsageError } from '../output/command-error.ts';
import { type Console, exitCodes } from '../output/output.ts';

type Input = NodeJS.ReadableStream & { isTTY?: boolean };

/** Far above the limit of a secret, which the cluster checks. */
const inputBytesMax = 1024 * 1024;

async function askHidden(name: string, input: Input, { err }: Pick<Console, 'err'>): Promise<string> {
  const output = new Writable({ write: (_echo, _encoding, done) => done() });
  const terminal = createInterface({ input, output, terminal: true, historySize: 0 });
  err.write(`Value of ${name} (not shown): `);
  try {
    return await new Promise((resolve, reject) => {
      terminal.once('line', resolve).once('close', () => resolve(''));
      terminal.once('SIGINT', () => reject(new FleetError('Interrupted. Nothing was changed.', exitCodes.interrupted)));
    });
  } finally {
    terminal.close();
    err.write('\n');
  }
}

async function readAll(input: Input): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of input) {
    chunks.push(Buffer.from(chunk));
    bytes += chunk.length;
    if (bytes > inputBytesMax) throw new UsageError('The input is too long for a secret. Nothing was changed.');
  }
  return fileText(Buffer.concat(chunks)).replace(/\r?\n$/, '');
}

/** Reads a value that must be in neither the list of processes nor a shell's history. Throws `UsageError`. */
export async function readSecret(name: string, console: Pick<Console, 'err'>, input: Input = process.stdin) {
  const value = input.isTTY ? await askHidden(name, input, console) : await readAll(input);
  if (value !== '' && !isGarbled(value)) return value;
  const problem = value === '' ? 'is empty' : 'is not UTF-8';
  throw new UsageError(
    `The value ${problem}. Nothing was changed. Type it at the prompt, or give it as standard input.`,
  );
}
