import { Option } from 'commander';
import { readPassword } from '../../../cli/options/secret-input.ts';
import { UsageError } from '../../../cli/output/command-error.ts';
import { passphraseName } from '../host/stores/store.ts';

export const passphraseOption = (): Option =>
  new Option('--passphrase-file <file>', `file with the passphrase (default: ${passphraseName})`);

/** The passphrase from the file or the environment; undefined if the user gave none. Throws `UsageError`. */
export async function readPassphrase({
  passphraseFile,
}: {
  passphraseFile?: string | undefined;
}): Promise<string | undefined> {
  if (passphraseFile !== undefined) return readPassword(passphraseFile);
  const passphrase = process.env[passphraseName];
  // A script whose secret is missing must not get a backup in the clear.
  if (passphrase === '') throw new UsageError(`${passphraseName} is empty. Nothing was changed. Set it, or unset it.`);
  return passphrase;
}
