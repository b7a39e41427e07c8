import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { joinAddressText } from '../../../../docker/join-address.ts';
import type { Session } from '../../../cli/client/session.ts';
import { loadBundle } from '../../../cli/commands/load-bundle.ts';
import { homeDirectory, writePrivately } from '../../../cli/local-cluster/home.ts';
import { ignoreStateFolder } from '../../../cli/local-cluster/ignore-files.ts';
import { whole } from '../../../cli/options/values.ts';
import { CommandRefused } from '../../../cli/output/command-error.ts';
import { onInterrupt } from '../../../cli/output/interrupt.ts';
import { print } from '../../../cli/output/output.ts';
import { readRelay } from '../../../lib/site-invitation-text.ts';

const portDefault = 7_100;

interface RelayOptions {
  port: number;
  host?: string;
  secretFile?: string;
}

interface RelayBundle {
  startRelay(options: {
    host: string | undefined;
    port: number;
    secret: string;
    log(text: string): void;
  }): Promise<{ port: number; close(): Promise<void> }>;
}

const help = `
Home and its sites both call the relay, so it must run where both reach it. It
passes on ciphertext, connects to nothing, and serves only homes that know its
secret. The secret is made at the first start, and printed only then.

Examples:
  conclave site relay --port 7100
  conclave site relay --secret-file /etc/conclave/relay.secret`;

export function registerSiteRelay(site: Command, session: Session): void {
  site
    .command('relay')
    .description('run a meeting point for a home and sites that cannot be reached')
    .option('--port <port>', 'port to listen on', whole(0, 65_535), portDefault)
    .option('--host <ip>', 'address to listen on (default: all)')
    .option('--secret-file <path>', 'file with the secret (default: .conclave/relay.secret)')
    .addHelpText('after', help)
    .action(({ port, host, secretFile }: RelayOptions) =>
      session.run(async ({ name, json }) => {
        const file = resolve(secretFile ?? join(dirname(homeDirectory(name)), 'relay.secret'));
        const isNew = !existsSync(file);
        const secret = isNew ? randomBytes(24).toString('hex') : await readSecret(file);
        const { startRelay } = await loadBundle<RelayBundle>('relay.mjs');
        const log = (text: string): void => void session.console.err.write(`${new Date().toISOString()} ${text}\n`);
        const relay = await startRelay({ host, port, secret, log }).catch(({ message }: Error) => {
          throw new CommandRefused(
            `The relay cannot listen (${message}). Nothing was changed. Give another "--port" or "--host".`,
          );
        });
        try {
          if (isNew) await keepSecret(file, secret);
          const address = joinAddressText({ host: host ?? hostname(), port: relay.port });
          const answer = { port: relay.port, secret_file: file, ...(isNew && { relay: `${secret}@${address}` }) };
          print(session.console, json, answer, () =>
            [
              `The relay listens on port ${relay.port}; its secret is in ${file}. At home:`,
              `npx conclave site invite <site> --relay ${answer.relay ?? `<secret>@${address}`}`,
            ].join('\n'),
          );
          const interrupted = Promise.withResolvers<void>();
          using _listening = onInterrupt(interrupted.resolve);
          // As the first process of a container, the relay has no default handler for this signal.
          process.once('SIGTERM', () => interrupted.resolve());
          await interrupted.promise;
        } finally {
          await relay.close();
        }
      }),
    );
}

async function readSecret(file: string): Promise<string> {
  const secret = (await readFile(file, 'utf8').catch(() => '')).trim();
  if (readRelay(`${secret}@localhost:${portDefault}`) !== undefined) return secret;
  throw new CommandRefused(
    `${file} cannot be read, or is not 16 to 128 letters, digits and dashes. Nothing was started. Correct the file, or ` +
      'remove it to get a new secret.',
  );
}

async function keepSecret(file: string, secret: string): Promise<void> {
  try {
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await ignoreStateFolder(dirname(file));
    await writePrivately(file, `${secret}\n`);
  } catch (error) {
    throw new CommandRefused(
      `The secret cannot be stored (${(error as Error).message}). Nothing was started. Give another "--secret-file".`,
    );
  }
}
