import type { ContainerSpec } from '../../agents/model/agent-type.ts';

/** Labels of the containers that nodes create for their agents. */
export const labels = {
  agent: 'conclave.agent',
  epoch: 'conclave.epoch',
  node: 'conclave.node',
  /**
   * A random id for each start of an agent. It tells containers of this node process from those that an earlier one
   * left.
   */
  instance: 'conclave.instance',
} as const;

/**
 * Label with a name that the node keeps even when its id changes. The program that created the node finds leftover
 * containers by it.
 */
export const ownerLabel = 'conclave.owner';

/** Period of the kernel's limit on processor time (CFS). */
const cpuPeriodUs = 100_000;
/** Relative weight when processors are busy. The default of containers is 1024. */
const cpuShares = 256;
const mb = 1024 * 1024;
/** The user `nobody` on every Linux. Its group owns nothing. */
const user = '65534:65534';
/** Size of `/tmp`, the only place that the container can write. */
export const temporaryMb = 16;
const sharedMemoryMb = 8;
const filesOpenMax = 256;

/**
 * Returns the engine's options for an agent's container. The spec sets limits; the options that protect the host are
 * the same for all.
 */
export function containerOptions(
  { image, command, memoryMb, cpus, pids, env = {} }: ContainerSpec,
  marks: Readonly<Record<keyof typeof labels, string>>,
  owner?: string,
): object {
  const variables = { HOME: '/tmp', TMPDIR: '/tmp', ...env };
  return {
    Image: image,
    // Both fields are set, because the image's entry point would otherwise get the command as its arguments.
    ...(command !== undefined && { Entrypoint: command, Cmd: [] }),
    Env: Object.entries(variables).map(([name, value]) => `${name}=${value}`),
    Labels: {
      ...Object.fromEntries(Object.entries(labels).map(([key, label]) => [label, marks[key as keyof typeof labels]])),
      ...(owner !== undefined && { [ownerLabel]: owner }),
    },
    User: user,
    Hostname: 'agent',
    Tty: false,
    OpenStdin: true,
    // The agent's input ends when its node disconnects.
    StdinOnce: true,
    AttachStdin: true,
    AttachStdout: true,
    AttachStderr: true,
    // Health checks of the image would run beside the agent.
    Healthcheck: { Test: ['NONE'] },
    HostConfig: {
      NetworkMode: 'none',
      IpcMode: 'private',
      Privileged: false,
      ReadonlyRootfs: true,
      Tmpfs: { '/tmp': `rw,noexec,nosuid,nodev,size=${temporaryMb}m,mode=1777` },
      ShmSize: sharedMemoryMb * mb,
      CapDrop: ['ALL'],
      SecurityOpt: ['no-new-privileges'],
      // An init process reaps zombies, which would otherwise count towards the limit of processes. The limit is one
      // higher, because the init process counts as well.
      Init: true,
      PidsLimit: pids + 1,
      Memory: memoryMb * mb,
      // This limit includes swap. Equal to `Memory`, it means no swap.
      MemorySwap: memoryMb * mb,
      CpuPeriod: cpuPeriodUs,
      CpuQuota: Math.round(cpus * cpuPeriodUs),
      // When processors are busy, nodes take precedence over agents. A node that gets too little time is declared dead,
      // and all its agents start elsewhere, which costs even more processor time.
      CpuShares: cpuShares,
      // When the machine runs out of memory, the kernel kills agents before nodes.
      OomScoreAdj: 500,
      Ulimits: [
        { Name: 'nofile', Soft: filesOpenMax, Hard: filesOpenMax },
        { Name: 'core', Soft: 0, Hard: 0 },
      ],
      LogConfig: { Type: 'none' },
      RestartPolicy: { Name: 'no' },
      AutoRemove: false,
    },
  };
}
