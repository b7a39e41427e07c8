import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { fileText } from '../../core/primitives/file-text.ts';
import { trustGiven } from '../local-cluster/trust.ts';

/** Returns SHA-256 hashes in hex. */
function readFingerprints(text: string): string[] {
  const parts = text.split(',').map((part) => part.trim());
  return parts.map((part) => {
    const [, base64] = /^sha256\/\/([A-Za-z0-9+/]{43})=?$/.exec(part) ?? [];
    if (base64 !== undefined) return Buffer.from(base64, 'base64').toString('hex');
    const hex = part.replaceAll(/[: ]/g, '').toLowerCase();
    if (/^[0-9a-f]{64}$/.test(hex)) return hex;
    throw new InvalidArgumentError('Give sha256//… as "up" and the log of a node show it, or a SHA-256 hash in hex.');
  });
}

function readAuthorities(file: string): string {
  let text: string;
  try {
    text = fileText(readFileSync(file));
  } catch (error) {
    throw new InvalidArgumentError(`The file cannot be read (${(error as Error).message}).`);
  }
  try {
    void new X509Certificate(text);
  } catch {
    throw new InvalidArgumentError('The file has no certificate in PEM.');
  }
  return text;
}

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
      optionOr('CONCLAVE_TLS_FINGERPRINT', '--tls-fingerprint <hash,...>', fingerprints).argParser(readFingerprints),
    )
    .addOption(optionOr('CONCLAVE_TLS_CA', '--tls-ca <file>', authorities).argParser(readAuthorities))
    .hook('preAction', () => {
      const { tlsFingerprint = [], tlsCa } = program.opts<{ tlsFingerprint?: string[]; tlsCa?: string }>();
      trustGiven({ fingerprints: tlsFingerprint, ca: tlsCa });
    });
}
