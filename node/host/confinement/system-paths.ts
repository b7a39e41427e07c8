import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { entriesOf, type Reach, realPathOf } from './reach.ts';

const below = (directory: string, names: string): string[] => names.split(/\s+/).map((name) => join(directory, name));

/** The files of /etc that libraries and common tools read. The rest of /etc is where operators keep secrets. */
const settings = below(
  '/etc',
  `ld.so.cache ld.so.conf ld.so.conf.d ld.so.preload ld-musl-x86_64.path ld-musl-aarch64.path
  resolv.conf host.conf nsswitch.conf gai.conf hosts hostname services protocols networks passwd group
  localtime timezone locale.alias os-release debian_version magic
  mime.types apache2/mime.types httpd/mime.types httpd/conf/mime.types
  ssl/certs ssl/cert.pem ssl/openssl.cnf ca-certificates crypto-policies
  pki/ca-trust pki/tls/certs pki/tls/cert.pem pki/tls/openssl.cnf
  bash.bashrc fonts gitconfig terminfo perl chromium chromium.d`,
);
/** Settings whose names have a version. */
const versioned = /^(python|java|ImageMagick)/;

const onLinux = [
  ...below('/', 'usr bin sbin lib lib32 lib64 nix/store'),
  // A resolver replaces its file, and a rule for the old file does not hold for the new one.
  ...below('/run', 'systemd/resolve resolvconf'),
  // Every runtime reads /proc/self, and a rule cannot name that of a process which does not exist yet. The kernel
  // refuses the memory, the environment and the open files of processes outside the confinement.
  '/proc',
  ...below('/sys', 'devices/system/cpu devices/system/node fs/cgroup kernel/mm/transparent_hugepage'),
];

const onMacos = [
  ...below('/', 'usr bin sbin opt/homebrew opt/local dev/fd Applications/Xcode.app'),
  ...below('/System', 'Library Cryptexes Volumes/Preboot'),
  ...below('/Library', 'Apple Developer Frameworks Fonts'),
  ...below('/private/var', 'db/timezone db/dyld select'),
];

/** Where people keep projects and the data of servers, inside the system's directories. */
export const notOfTheSystem = ['/usr/src', '/usr/local/src', '/usr/local/var', '/opt/homebrew/var', '/opt/local/var'];

/** The system's programs and libraries, and what they need to resolve names and to check certificates. */
export function systemPaths(): Reach {
  const ofTools = entriesOf('/etc').filter((path) => versioned.test(basename(path)));
  const read = [...(process.platform === 'darwin' ? onMacos : onLinux), ...settings, ...ofTools];
  return { read: read.filter((path) => existsSync(path)), write: below('/dev', 'null zero full random urandom') };
}

/**
 * The paths that an interpreter needs: its installation, and for a venv the one that it was made of. The directory above
 * `bin` may be a project or a home, so only its usual parts count, unless conda or a version manager owns it.
 */
export function installationOf(program: string): string[] {
  const bins = [dirname(program), dirname(realPathOf(program)), ...baseOfVenv(dirname(dirname(program)))];
  const parts = bins.flatMap((bin) => {
    const prefix = dirname(bin);
    if (basename(bin) === 'shims' || existsSync(join(prefix, 'conda-meta'))) return [prefix];
    if (basename(bin) !== 'bin') return [];
    return ['bin', 'lib', 'lib64', 'libexec', 'include', 'pyvenv.cfg'].map((part) => join(prefix, part));
  });
  return [program, ...parts].filter((path) => existsSync(path));
}

function baseOfVenv(prefix: string): string[] {
  const file = join(prefix, 'pyvenv.cfg');
  const home = existsSync(file) ? /^home *= *(.+?)\s*$/m.exec(readFileSync(file, 'utf8'))?.[1] : undefined;
  return home === undefined ? [] : [home];
}
