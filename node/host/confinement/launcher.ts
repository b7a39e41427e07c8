// Confines its own process, and then becomes the program that runs users' code. Landlock, seccomp and capabilities bind
// only the calling thread; `execve` ends the other threads, and everything that the program starts inherits the rest.
// Landlock needs no privilege and passes Docker's default seccomp profile, where namespaces do not.
import { restrictTo } from './landlock.ts';
import { type LaunchPlan, planIn } from './launch-plan.ts';
import { type CallLibc, openLibc } from './libc.ts';
import { filterFor, hasFilter } from './seccomp.ts';

/** Options of prctl(2). */
const noNewPrivileges = 38;
const setSeccomp = 22;
const filterMode = 2;
const capabilitiesVersion = 0x20080522;
/** `CAP_DAC_OVERRIDE` */
const overrideModes = 1 << 1;
/** `F_SETFD` and `FD_CLOEXEC` */
const setDescriptorFlags = 2;
const closeOnExec = 1;
/** SIGPIPE and SIGXFSZ, which Node ignores. A program would inherit that. */
const ignoredSignals = [13, 25];
/** A shell's exit code for a program that cannot be executed. */
const exitCodeNotExecuted = 126;

/**
 * Drops the capabilities of a node that runs as root, with which a process reads the environment of others in spite of
 * Landlock. Only `kept` stay. `no_new_privs` keeps `execve` from giving them back.
 */
function dropCapabilities(call: CallLibc, kept: number): void {
  const header = Buffer.from(Uint32Array.of(capabilitiesVersion, 0).buffer);
  // Effective, permitted and inheritable, for the first 32 capabilities and then for the others.
  const sets = new Uint32Array(6);
  call('capget', header, Buffer.from(sets.buffer));
  call('capset', header, Buffer.from(sets.map((set, at) => (at < 2 ? set & kept : 0)).buffer));
}

/** A file that the node has open would stay usable, because Landlock checks a file only when it is opened. */
function inheritOnly(call: CallLibc, inherited: readonly number[]): void {
  for (const fd of process.getBuiltinModule('node:fs').readdirSync('/proc/self/fd').map(Number)) {
    try {
      if (fd > 2) call('fcntl', fd, setDescriptorFlags, inherited.includes(fd) ? 0 : closeOnExec);
    } catch {
      // The descriptor by which the list was read is closed again.
    }
  }
}

function applyFilter(call: CallLibc, filter: Buffer): void {
  // struct sock_fprog
  const program = Buffer.from(BigUint64Array.of(BigInt(filter.length / 8), addressOf(filter)).buffer);
  call('prctl', setSeccomp, filterMode, program);
}

const addressOf = (bytes: Buffer): bigint => process.getBuiltinModule('node:ffi').getRawPointer(bytes);

function launch(plan: LaunchPlan): never {
  const { abi, nodePid, inherited, command, variables } = plan;
  const call = openLibc();
  inheritOnly(call, inherited);
  call('prctl', noNewPrivileges, 1);
  // Root may have been started with a Node or an interpreter in another user's home. Landlock still limits the paths.
  dropCapabilities(call, abi > 0 ? overrideModes : 0);
  if (abi > 0) restrictTo(call, abi, plan);
  if (hasFilter) applyFilter(call, filterFor(abi, nodePid));
  for (const signal of ignoredSignals) call('signal', signal, 0);
  return (process.execve as NonNullable<typeof process.execve>)(command[0] ?? '', command, variables);
}

process.removeAllListeners('warning');
try {
  launch(planIn(process.env));
} catch (error) {
  console.error(`the code was not started, because its process could not be confined: ${(error as Error).message}`);
  process.exit(exitCodeNotExecuted);
}
