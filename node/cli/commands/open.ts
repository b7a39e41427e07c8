import { spawn } from 'node:child_process';
import type { Command } from 'commander';
import { addGrantOptions, type GrantOptions, issueToken } from '../../features/tokens/cli.ts';
import type { CallerAnswer } from '../../features/tokens/http.ts';
import { readToken } from '../client/access.ts';
import { Client } from '../client/client.ts';
import type { Globals, Session } from '../client/session.ts';
import { connectTrusted, openTunnel } from '../client/tunnel.ts';
import { isTrustGiven } from '../local-cluster/trust.ts';
import { duration } from '../options/values.ts';
import { UsageError } from '../output/command-error.ts';
import { onInterrupt } from '../output/interrupt.ts';
import { print } from '../output/output.ts';

/** A program that has not failed by then is taken for a browser that stays open. */
const failsWithinMs = 1_500;

/** The program that shows an address on this machine's screen; undefined where there is no screen. */
function browserProgram({ BROWSER, DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION }: NodeJS.ProcessEnv): string | undefined {
  if (BROWSER) return BROWSER;
  if (process.platform === 'darwin') return SSH_CONNECTION ? undefined : 'open';
  return DISPLAY || WAYLAND_DISPLAY ? 'xdg-open' : undefined;
}

/** Shows an address in the user's browser. Resolves with whether there is one. */
export async function showInBrowser(url: string): Promise<boolean> {
  const program = browserProgram(process.env);
  if (program === undefined) return false;
  const child = spawn(program, [url], { stdio: 'ignore', detached: true });
  let timer: NodeJS.Timeout | undefined;
  const isShown = await new Promise<boolean>((resolve) => {
    timer = setTimeout(resolve, failsWithinMs, true);
    child.on('error', () => resolve(false)).on('exit', (code) => resolve(code === 0));
  });
  clearTimeout(timer);
  child.unref();
  return isShown;
}

const validMsDefault = 3_600_000;

interface OpenOptions extends GrantOptions {
  print?: boolean;
}

const help = `
The token is in the part of the address after "#", which a browser sends to no
server. With --token or CONCLAVE_TOKEN the page gets that token as it is.
Other users of this machine can read a browser's arguments: use --print there.

A browser does not know the cluster's own certificate. So the command checks it,
and passes the page on through a port on loopback until Ctrl-C.

Examples:
  conclave open
  conclave open --role read --expires 8h --print
  conclave open --token-name anna --right approve --print   # reads and approves`;

/** The token for the page. Throws `UsageError` if limits are asked for that a given token cannot be made to have. */
async function tokenFor(globals: Globals, options: OpenOptions, hasRole: boolean): Promise<string> {
  const { right: rights, tokenName: name, expires, unsafeIrrevocable: irrevocable } = options;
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

/** The fingerprint, as a browser shows it, of a certificate that this command accepts and a browser does not. */
async function unknownCertificateAt(address: string): Promise<string | undefined> {
  if (!address.startsWith('https:')) return undefined;
  const socket = await connectTrusted(address);
  const isKnown = socket.authorized && !isTrustGiven();
  const { fingerprint256 } = socket.getPeerCertificate();
  socket.destroy();
  return isKnown ? undefined : fingerprint256;
}

/** Shows the page through a tunnel until Ctrl-C. Resolves with whether there is a browser. */
async function showThroughTunnel(client: Client, token: string, onShown: (page: string) => void): Promise<boolean> {
  const address = await client.address();
  const others = client.addresses.filter((other) => other !== address && other.startsWith('https:'));
  using tunnel = await openTunnel([address, ...others]);
  const page = `${tunnel.origin}${URL.parse(`${address}/`)?.pathname}`;
  if (!(await showInBrowser(`${page}#token=${token}`))) return false;
  const interrupted = Promise.withResolvers<void>();
  using _listening = onInterrupt(interrupted.resolve);
  onShown(page);
  await interrupted.promise;
  return true;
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
        const address = await client.address();
        const page = `${address}/`;
        const url = `${page}#token=${token}`;
        const grant = [`the role ${role ?? 'none'}`, ...rights].join(' + ');
        const terms = `${grant} until ${new Date(expiresMs).toLocaleString('sv').slice(0, 16)}`;
        const { out, err } = session.console;
        const mayShow = !options.print && !globals.json;
        const unknown = globals.json ? undefined : await unknownCertificateAt(address);
        const onShown = (local: string) =>
          out.write(`Opened ${local} with ${terms}. It leads to ${address} until you press Ctrl-C.\n`);
        if (mayShow && unknown !== undefined && (await showThroughTunnel(client, token, onShown))) return;
        const isShown = mayShow && unknown === undefined && (await showInBrowser(url));
        if (!isShown && !globals.json) err.write(`Open this address in a browser. It gives ${terms}.\n`);
        if (unknown !== undefined)
          err.write(`If the browser warns of the certificate, go on only if its SHA-256 fingerprint is\n${unknown}\n`);
        print(session.console, globals.json, { url, role, rights, expires_ms: expiresMs }, () =>
          isShown ? `Opened ${page} with ${terms}. If no page appears, add --print.` : url,
        );
      }),
    );
}
