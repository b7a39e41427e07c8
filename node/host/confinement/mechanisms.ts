import { spawnSync } from 'node:child_process';
import { existsSync, readlinkSync } from 'node:fs';
import { firstAbi, landlockAbi } from './landlock.ts';
import { planAsVariables } from './launch-plan.ts';
import { openLibc } from './libc.ts';
import type { Reach } from './reach.ts';
import { hasFilter } from './seccomp.ts';
import { systemPaths } from './system-paths.ts';

/** What users' code can reach in spite of a mechanism. `processes`: the memory and the environment of others. */
export type Gap = 'files' | 'processes' | 'sockets' | 'signals';

/** A program to start. */
export interface Launch {
  /** The absolute path of the program, and its arguments. */
  command: string[];
  variables: Record<string, string>;
  /** File descriptors beyond the standard three that the program needs. */
  inherited?: number[];
}

/** A means of the operating system to confine a process. */
export interface Mechanism {
  /** As `status` shows it. */
  name: string;
  gaps: Gap[];
  /** Returns what to start in place of `launch`. It leads its process group and passes the standard streams on. */
  wrap(launch: Launch, reach: Reach): Launch;
}

const bwrap = '/usr/bin/bwrap';
const sandboxExec = '/usr/bin/sandbox-exec';
const probeMsMax = 10_000;

export const unconfined: Mechanism = {
  name: 'none',
  gaps: ['files', 'processes', 'sockets', 'signals'],
  wrap: (launch) => launch,
};

const gapsIf = (isOpen: boolean, ...gaps: Gap[]): Gap[] => (isOpen ? gaps : []);

/** Starts a program through `launcher.ts`. */
const launching =
  (launcher: string, abi: number, nodePid: number | undefined): Mechanism['wrap'] =>
  ({ command, variables, inherited = [] }, reach) => ({
    command: [process.execPath, launcher],
    variables: planAsVariables({ ...reach, abi, nodePid, inherited, command, variables }),
  });

/**
 * Landlock of this ABI, and seccomp for what it leaves open. Before ABI 6 the filter refuses a plain `kill` of the
 * node, but there are other ways to send a signal.
 */
export function landlock(launcher: string, abi: number): Mechanism {
  return {
    name: `landlock ${abi}`,
    gaps: [
      ...gapsIf(abi < firstAbi.unixSockets && !hasFilter, 'sockets'),
      ...gapsIf(abi < firstAbi.signals, 'signals'),
    ],
    wrap: launching(launcher, abi, process.pid),
  };
}

/** The filter alone, which needs nothing but Linux. */
export function seccomp(launcher: string): Mechanism {
  return { name: 'seccomp', gaps: ['files', 'processes', 'signals'], wrap: launching(launcher, 0, process.pid) };
}

/** Namespaces in which only the allowed paths and the process's own children exist. */
export function bubblewrap(launcher: string): Mechanism {
  const inside = launching(launcher, 0, undefined);
  // The rules have real paths, and programs also use these links to them.
  const links = systemPaths().read;
  return {
    name: 'bubblewrap',
    gaps: gapsIf(!hasFilter, 'sockets'),
    wrap(launch, { read, write }) {
      const { command, variables } = inside(launch, { read: [], write: [] });
      const bind = (option: string) => (path: string) => [option, path, path];
      const mounts = [
        ...['--proc', '/proc', '--dev', '/dev'],
        ...links.flatMap(linkOption),
        ...[...read.filter((path) => path !== '/proc'), '/etc/alternatives', launcher].flatMap(bind('--ro-bind-try')),
        ...write.flatMap(bind('--dev-bind-try')),
        ...['--remount-ro', '/'],
      ];
      const namespaces = ['--unshare-user', '--unshare-pid', '--unshare-ipc', '--die-with-parent'];
      return { command: [bwrap, ...namespaces, ...mounts, '--', ...command], variables };
    },
  };
}

function linkOption(path: string): string[] {
  try {
    return ['--symlink', readlinkSync(path), path];
  } catch {
    return [];
  }
}

/** The sandbox of macOS. Of the rules that match, the last one decides. */
export const seatbelt: Mechanism = {
  name: 'seatbelt',
  gaps: [],
  wrap({ command, variables }, { read, write }) {
    const below = (paths: string[]): string => paths.map((path) => `(subpath ${JSON.stringify(path)})`).join(' ');
    const profile = `(version 1) (allow default)
      (deny file-read-data file-write* signal process-info* mach-priv-task-port appleevent-send lsopen job-creation)
      (deny sysctl-read (sysctl-name-prefix "kern.procargs"))
      (deny network-outbound (remote unix-socket))
      (allow signal process-info* (target same-sandbox))
      (allow file-read-data (literal "/") ${below([...read, ...write])})
      (allow file-write* ${below(write)})
      (allow network-outbound (literal "/private/var/run/mDNSResponder") ${below(write)})`;
    return { command: [sandboxExec, '-p', profile, ...command], variables };
  },
};

/** Whether Node starts under a mechanism that the system may have switched off. */
function works(mechanism: Mechanism, reach: Reach): boolean {
  const { command, variables } = mechanism.wrap({ command: [process.execPath, '-e', '0'], variables: {} }, reach);
  const [program = '', ...args] = command;
  const { status, error } = spawnSync(program, args, {
    cwd: '/',
    env: variables,
    stdio: 'ignore',
    timeout: probeMsMax,
  });
  // A busy machine must not make the node settle for a weaker mechanism.
  if ((error as NodeJS.ErrnoException | undefined)?.code === 'ETIMEDOUT')
    throw new Error(
      `the trial of the confinement "${mechanism.name}" took more than ${probeMsMax} ms. No agent was started. Start the node again`,
    );
  return status === 0;
}

/** The best mechanism of this machine. `reach`: what every process gets. Throws if Node cannot call the C library. */
export function bestMechanism(launcher: string, reach: () => Reach): Mechanism {
  if (process.platform === 'darwin') return works(seatbelt, reach()) ? seatbelt : unconfined;
  if (process.platform !== 'linux') return unconfined;
  const abi = landlockAbi(openLibc());
  if (abi > 0) return landlock(launcher, abi);
  const others = [...(existsSync(bwrap) ? [bubblewrap(launcher)] : []), ...(hasFilter ? [seccomp(launcher)] : [])];
  return others.find((mechanism) => works(mechanism, reach())) ?? unconfined;
}
