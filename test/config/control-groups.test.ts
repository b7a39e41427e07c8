import { totalmem } from 'node:os';
import { describe, expect, test } from 'vitest';
import { ownResources } from '../../node/config/control-groups.ts';

const mb = 1024 * 1024;
const status = 'Name:\tnode\nCpus_allowed_list:\t0-1,4\n';
const mounted2 = '30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n';

/** The view of a process with `files` beside three processors; `group` is its content of /proc/self/cgroup. */
function seen(group: string, mountinfo: string, files: Record<string, string>) {
  const all = { '/proc/self/status': status, '/proc/self/cgroup': group, '/proc/self/mountinfo': mountinfo, ...files };
  return ownResources((path) => (all as Record<string, string>)[path]);
}

describe('control groups of version 2', () => {
  test('limits keep fractions of a core, and the memory of the group', () => {
    const files = { '/sys/fs/cgroup/cpu.max': '50000 100000\n', '/sys/fs/cgroup/memory.max': `${100 * mb}\n` };
    expect(seen('0::/\n', mounted2, files)).toEqual({ cores: 0.5, memoryBytes: 100 * mb });
  });

  test('the smallest limit of a group and its parents counts, and "max" does not', () => {
    const files = {
      '/sys/fs/cgroup/user.slice/cpu.max': '125000 100000\n',
      '/sys/fs/cgroup/user.slice/memory.max': 'max\n',
      '/sys/fs/cgroup/user.slice/app.scope/cpu.max': 'max 100000\n',
      '/sys/fs/cgroup/user.slice/app.scope/memory.max': `${64 * mb}\n`,
    };
    const own = { cores: 1.25, memoryBytes: 64 * mb };
    expect(seen('0::/user.slice/app.scope\n', mounted2, files)).toEqual(own);
  });

  test('the limits of the mount are used if the path leads out of it', () => {
    const files = { '/sys/fs/cgroup/cpu.max': '20000 100000\n' };
    expect(seen('0::/../other\n', mounted2, files).cores).toBe(0.2);
  });
});

describe('control groups of version 1', () => {
  const mount = (root: string): string =>
    `33 32 0:30 ${root} /sys/fs/cgroup/cpu\\040set rw - cgroup cgroup rw,cpu,cpuacct\n` +
    `34 32 0:31 ${root} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n` +
    '35 32 0:32 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n';

  test('a container sees its quota and its limit at the top of the mount', () => {
    const group = '5:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n0::/docker/1f\n';
    const files = {
      '/sys/fs/cgroup/cpu set/cpu.cfs_quota_us': '150000\n',
      '/sys/fs/cgroup/cpu set/cpu.cfs_period_us': '100000\n',
      '/sys/fs/cgroup/memory/memory.limit_in_bytes': `${200 * mb}\n`,
    };
    expect(seen(group, mount('/docker/1f'), files)).toEqual({ cores: 1.5, memoryBytes: 200 * mb });
  });

  test('without limits the available processors and the whole memory count', () => {
    const files = {
      '/sys/fs/cgroup/cpu set/cpu.cfs_quota_us': '-1\n',
      '/sys/fs/cgroup/cpu set/cpu.cfs_period_us': '100000\n',
      '/sys/fs/cgroup/memory/memory.limit_in_bytes': '9223372036854771712\n',
    };
    const group = '5:memory:/\n4:cpu,cpuacct:/\n0::/\n';
    expect(seen(group, mount('/'), files)).toEqual({ cores: 3, memoryBytes: totalmem() });
  });
});

test('a system without control groups has its processors and its memory', () => {
  const { cores, memoryBytes } = ownResources(() => undefined);
  expect([cores >= 1, memoryBytes]).toEqual([true, totalmem()]);
});
