import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';

/** Reads the text of a file; undefined when there is none. */
export type ReadText = (path: string) => string | undefined;

export interface OwnResources {
  /** Number of cores, possibly with a fraction. */
  cores: number;
  memoryBytes: number;
}

const readText: ReadText = (path) => {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
};

const numberIn = (text: string | undefined): number => (text === undefined ? Number.NaN : Number.parseInt(text, 10));
/** Converts a limit. Without one, the file contains a text such as "max" or -1, or does not exist. */
const limitOf = (value: number): number => (value > 0 ? value : Number.POSITIVE_INFINITY);

/** A hierarchy of control groups: how it is mounted, and which of its files contain the limits. */
interface Hierarchy {
  /** Whether a line of /proc/self/cgroup, `number:controllers:path`, belongs to this hierarchy. */
  isOwn(controllers: readonly string[]): boolean;
  /** Whether a mount of /proc/self/mountinfo belongs to this hierarchy. */
  isMount(type: string, options: readonly string[]): boolean;
  read(file: (name: string) => string | undefined): OwnResources;
}

const hierarchies: readonly Hierarchy[] = [
  {
    isOwn: ([first]) => first === '',
    isMount: (type) => type === 'cgroup2',
    read(file) {
      const [quota, period] = (file('cpu.max') ?? '').split(' ');
      return {
        cores: limitOf(numberIn(quota) / numberIn(period)),
        memoryBytes: limitOf(numberIn(file('memory.max'))),
      };
    },
  },
  {
    isOwn: (controllers) => controllers.includes('cpu'),
    isMount: (type, options) => type === 'cgroup' && options.includes('cpu'),
    read: (file) => ({
      cores: limitOf(numberIn(file('cpu.cfs_quota_us')) / numberIn(file('cpu.cfs_period_us'))),
      memoryBytes: Number.POSITIVE_INFINITY,
    }),
  },
  {
    isOwn: (controllers) => controllers.includes('memory'),
    isMount: (type, options) => type === 'cgroup' && options.includes('memory'),
    read: (file) => ({
      cores: Number.POSITIVE_INFINITY,
      memoryBytes: limitOf(numberIn(file('memory.limit_in_bytes'))),
    }),
  },
];

interface Mount {
  type: string;
  options: string[];
  /** The control group that is visible at the mount point. */
  root: string;
  point: string;
}

/** Parses the lines of /proc/self/mountinfo, see proc(5). Blanks in paths are octal escapes there. */
function mountsIn(text: string): Mount[] {
  const path = (field = ''): string =>
    field.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
  return text.split('\n').flatMap((line) => {
    const [before = '', after = ''] = line.split(' - ');
    const [, , , root, point] = before.split(' ');
    const [type = '', , options = ''] = after.split(' ');
    return point === undefined ? [] : [{ type, options: options.split(','), root: path(root), point: path(point) }];
  });
}

/** Returns the directories of a control group and of its ancestors, as far as they are mounted. */
function directoriesOf(group: string, { root, point }: Mount): string[] {
  const above = root === '/' ? '' : root;
  // A process in a container may see its group under another path than the mounted one. The mount point is its group
  // then.
  const isMounted = group.startsWith(`${above}/`) && !group.includes('/..');
  const directories = [point];
  for (let path = isMounted ? group.slice(above.length) : '/'; path !== '/'; path = dirname(path))
    directories.push(join(point, path));
  return directories;
}

/**
 * Number of processors that this process may run on: those of the machine, less those that a cpuset or `taskset`
 * excludes.
 */
function allowedProcessors(read: ReadText): number | undefined {
  const [, list] = /^Cpus_allowed_list:\s*([\d,-]+)$/m.exec(read('/proc/self/status') ?? '') ?? [];
  return list?.split(',').reduce((count, range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return count + last - first + 1;
  }, 0);
}

/**
 * Returns the processors and the memory that this process may use within the limits of its control group and of the
 * ancestors, in cgroup v1 and v2. Node's `availableParallelism` returns whole processors only, and all of them for a
 * limit of half a processor.
 */
export function ownResources(read: ReadText = readText): OwnResources {
  const groups = (read('/proc/self/cgroup') ?? '').split('\n').map((line) => line.split(/^\d+:([^:]*):/).slice(1));
  const mounts = mountsIn(read('/proc/self/mountinfo') ?? '');
  let cores = allowedProcessors(read) ?? availableParallelism();
  let memoryBytes = totalmem();
  for (const { isOwn, isMount, read: readLimits } of hierarchies) {
    const [, group] = groups.find(([controllers]) => controllers !== undefined && isOwn(controllers.split(','))) ?? [];
    const mount = mounts.find(({ type, options }) => isMount(type, options));
    if (group === undefined || mount === undefined) continue;
    for (const directory of directoriesOf(group, mount)) {
      const limits = readLimits((name) => read(join(directory, name)));
      cores = Math.min(cores, limits.cores);
      memoryBytes = Math.min(memoryBytes, limits.memoryBytes);
    }
  }
  return { cores, memoryBytes };
}
