import { type Command, InvalidArgumentError, Option } from 'commander';
import { readAuthorities, readFingerprints, trustGiven } from '../local-cluster/trust.ts';

const asArgument =
  <T>(read: (text: string) => T) =>
  (text: string): T => {
    try {
      return read(text);
    } catch (error) {
      throw new InvalidArgumentError((error as Error).message);
    }
  };

/** An option whose default is a variable. An empty variable is as good as none. */
function optionOr(variable: string, flags: string, description: string): Option {
  const option = new Option(flags, description);
  return process.env[variable] ? option.env(variable) : option;
}

/** Adds the options by which every command checks the certificates of nodes. */
export function addTrustOptions(program: Command): void {
  const fingerprints = 'accept only certificates with these fingerprints';
  const authorities = "check certificates against this file, not the system's authorities";
  program
    .addOption(
      optionOr('CONCLAVE_TLS_FINGERPRINT', '--tls-fingerprint <hash,...>', fingerprints).argParser(
        asArgument(readFingerprints),
      ),
    )
    .addOption(optionOr('CONCLAVE_TLS_CA', '--tls-ca <file>', authorities).argParser(asArgument(readAuthorities)))
    .hook('preAction', () => {
      const { tlsFingerprint = [], tlsCa } = program.opts<{ tlsFingerprint?: string[]; tlsCa?: string }>();
      trustGiven({ fingerprints: tlsFingerprint, ca: tlsCa });
    });
}
