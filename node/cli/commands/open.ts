import type { Command } from 'commander';
import type { CallerAnswer } from '../../api/routes/token-routes.ts';
import { readToken } from '../client/access.ts';
import { Client } from '../client/client.ts';
import type { Globals, Session } from '../client/session.ts';
import { presentedCertificate } from '../local-cluster/http-request.ts';
import { duration } from '../options/duration.ts';
import { showInBrowser } from '../output/browser.ts';
import { UsageError } from '../output/command-error.ts';
import { print } from '../output/output.ts';
import { addGrantOptions, type GrantOptions, issueToken } from './token.ts';

const validMsDefault = 3_600_000;

interface OpenOptions extends GrantOptions {
  print?: boolean;
}

const help = `
The token is in the part of the address after "#", which a browser sends to no
server. With --token or CONCLAVE_TOKEN the page gets that token as it is.

Examples:
  conclave open
  conclave open --role read --expires 8h --print
  conclave open --token-name anna --right approve --print   # reads and approves`;

/** The token for the page. Throws `UsageError` if limits are asked for that a given token cannot be made to have. */
async function tokenFor(globals: Globals, options: OpenOptions, hasRole: boolean): Promise<string> {
  const { right: rights, tokenName: name, expires, irrevocable } = options;
  const given = globals.token ?? (process.env['CONCLAVE_TOKEN'] || undefined);
  if (given === undefined) {
    // The page shows nothing without the role read.
    const role = hasRole || rights === undefined ? options.role : 'read';
    return issueToken(globals, { name, role, rights, validMs: expires ?? validMsDefault }, irrevocable);
  }
  if (!hasRole && (rights ?? name ?? expires ?? irrevocable) === undefined) return readToken(given);
  throw new UsageError(
    'The options describe a new token, but "--token" or CONCLAVE_TOKEN gives one. Nothing was opened. Leave out one or the other.',
  );
}

/** A browser knows neither `--tls-fingerprint` nor `--tls-ca`, so its user compares what this command has checked. */
async function certificateText(page: string): Promise<string> {
  const { fingerprint256 } = await presentedCertificate(`${page}health/live`);
  return `If the browser warns of the certificate, go on only if its SHA-256 fingerprint is\n${fingerprint256}`;
}

/** Registers `conclave open`, which shows the page of a node that answers. */
export function registerOpen(program: Command, session: Session): void {
  addGrantOptions(
    program.command('open').description('show the cluster in a browser, with a short-lived token'),
    'operate',
  )
    .option('--expires <duration>', 'how long the token is valid, such as 15m or 8h (default: 1h)', duration(1))
    .option('--print', 'print the address, and start no browser')
    .addHelpText('after', help)
    .action((options: OpenOptions, command: Command) =>
      session.run(async (globals) => {
        const token = await tokenFor(globals, options, command.getOptionValueSource('role') !== 'default');
        const client = await Client.open({ ...globals, token });
        const { role, rights, expires_ms: expiresMs } = await client.get<CallerAnswer>('/token');
        const page = `${await client.address()}/`;
        const url = `${page}#token=${token}`;
        const isShown = !options.print && !globals.json && (await showInBrowser(url));
        const grant = [`the role ${role ?? 'none'}`, ...rights].join(' + ');
        const terms = `${grant} until ${new Date(expiresMs).toLocaleString('sv').slice(0, 16)}`;
        if (!isShown && !globals.json)
          session.console.err.write(`Open this address in a browser. It gives ${terms}.\n`);
        if (page.startsWith('https:') && !globals.json) session.console.err.write(`${await certificateText(page)}\n`);
        print(session.console, globals.json, { url, role, rights, expires_ms: expiresMs }, () =>
          isShown ? `Opened ${page} with ${terms}. If no page appears, add --print.` : url,
        );
      }),
    );
}
