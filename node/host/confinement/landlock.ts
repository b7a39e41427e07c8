import type { CallLibc } from './libc.ts';
import type { Reach } from './reach.ts';

// An `import` would also load the streams and the promises of the module, in every start of the launcher.
const { closeSync, fstatSync, openSync, readlinkSync } = process.getBuiltinModule('node:fs');

/** The system calls have these numbers on every architecture. */
const calls = { createRuleset: 444, addRule: 445, restrictSelf: 446 };
const askVersion = 1;
const pathBeneath = 1;
/** `O_PATH`: opens a file of any kind without reading it. */
const pathOnly = 0o10000000;

/** The first version of Landlock's ABI that restricts each of these (landlock(7)). */
export const firstAbi = { refer: 2, truncate: 3, deviceIoctl: 5, signals: 6, unixSockets: 9 };

const execute = 1 << 0;
const writeFile = 1 << 1;
const readFile = 1 << 2;
const readDirectory = 1 << 3;
const makeDevice = (1 << 6) | (1 << 11);
const refer = 1 << 13;
const truncate = 1 << 14;
const deviceIoctl = 1 << 15;
const resolveUnix = 1 << 16;
/** The only rights that a rule may have if its path is no directory. */
const ofFiles = execute | writeFile | readFile | truncate | deviceIoctl | resolveUnix;
/** Abstract UNIX sockets and signals end at the border of the domain. */
const scopes = 0b11n;

/** The version of Landlock's ABI; 0 if the kernel has no Landlock, or a container's seccomp profile refuses it. */
export function landlockAbi(call: CallLibc): number {
  try {
    return call('syscall', calls.createRuleset, 0, 0, askVersion);
  } catch {
    return 0;
  }
}

/** All rights to files that this ABI knows. What a rule set does not handle stays allowed. */
function handledRights(abi: number): number {
  const since = (first: number, right: number): number => (abi >= first ? right : 0);
  return (
    (refer - 1) |
    since(firstAbi.refer, refer) |
    since(firstAbi.truncate, truncate) |
    since(firstAbi.deviceIoctl, deviceIoctl) |
    since(firstAbi.unixSockets, resolveUnix)
  );
}

/**
 * Restricts the calling thread, and the programs that it executes, to these paths. The new domain also keeps them from
 * the memory, the environment and the open files of every process outside it. Needs `no_new_privs`. Throws the system's
 * error.
 */
export function restrictTo(call: CallLibc, abi: number, { read, write }: Reach): void {
  const handled = handledRights(abi);
  // struct landlock_ruleset_attr: rights to files, rights to the network, scopes.
  const attributes = Buffer.from(BigUint64Array.of(BigInt(handled), 0n, abi >= firstAbi.signals ? scopes : 0n).buffer);
  const ruleset = call('syscall', calls.createRuleset, attributes, attributes.length, 0);
  const allow = (path: string, rights: number): void => {
    const fd = openIfThere(path);
    if (fd === undefined) return;
    // struct landlock_path_beneath_attr
    const rule = Buffer.alloc(12);
    rule.writeBigUInt64LE(BigInt(fstatSync(fd).isDirectory() ? rights : rights & ofFiles));
    rule.writeInt32LE(fd, 8);
    call('syscall', calls.addRule, ruleset, pathBeneath, rule, 0);
    closeSync(fd);
  };
  for (const path of read) allow(path, execute | readFile | readDirectory);
  for (const path of write) allow(path, handled & ~makeDevice);
  call('syscall', calls.restrictSelf, ruleset, 0);
}

/** A real path that has gone, or has got a link in it, since the node listed it gets no rule. */
function openIfThere(path: string): number | undefined {
  try {
    const fd = openSync(path, pathOnly);
    if (readlinkSync(`/proc/self/fd/${fd}`) === path) return fd;
    closeSync(fd);
    return undefined;
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? ''))
      return undefined;
    throw error;
  }
}
