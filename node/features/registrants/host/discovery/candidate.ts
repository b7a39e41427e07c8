import type { DockerEngine } from '../../../../host/containers/docker-engine.ts';
import { type Fields, isObject } from '../../../../lib/json.ts';
import type { FoundProgram } from '../../discovery.ts';

/** What is known of a program before it is asked. With an obstacle it is only listed. */
export interface Candidate
  extends Pick<FoundProgram, 'id' | 'name' | 'capabilities' | 'resources' | 'labels' | 'networks'> {
  image: string | undefined;
  url: string | undefined;
  obstacle: string | undefined;
  /** Signs the calls to the program. No view has it. */
  secret?: string | undefined;
}

const capableLabel = 'autogen.agent.capable';
const portLabel = 'conclave.agent.port';
const capabilitiesLabel = 'conclave.agent.capabilities';
const portDefault = 8001;
const highMemoryBytes = 8 * 1024 ** 3;

export const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : {});
const itemsOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

export const labelsOf = (listed: Fields): Record<string, string> =>
  Object.fromEntries(Object.entries(fieldsOf(listed['Labels'])).map(([name, value]) => [name, textOf(value)]));

/** The container's addresses on the named networks, in their order. */
function addressesOn(listed: Fields, names: readonly string[]): Candidate['networks'] {
  const attached = fieldsOf(fieldsOf(listed['NetworkSettings'])['Networks']);
  const entries = names.flatMap((name) => {
    if (!Object.hasOwn(attached, name)) return [];
    const { IPAddress, GlobalIPv6Address, Gateway, MacAddress } = fieldsOf(attached[name]);
    const address = textOf(IPAddress) || textOf(GlobalIPv6Address);
    return [[name, { ip_address: address, gateway: textOf(Gateway), mac_address: textOf(MacAddress) }] as const];
  });
  return Object.fromEntries(entries);
}

function variableOf(config: Fields, name: string): string | undefined {
  const lines = itemsOf(config['Env']).map(textOf);
  return lines.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1) || undefined;
}

/** The port by the label, by the variable of the earlier system's agents, or the only one that the container exposes. */
function portOf(labels: Record<string, string>, config: Fields): string {
  const exposed = Object.keys(fieldsOf(config['ExposedPorts'])).filter((port) => port.endsWith('/tcp'));
  const only = exposed.length === 1 ? exposed[0]?.split('/')[0] : undefined;
  return (labels[portLabel] ?? variableOf(config, 'AGENT_PORT') ?? only ?? String(portDefault)).trim();
}

/** Capabilities that the engine shows. Nothing is ever run inside another's container to find out more. */
function capabilitiesOf(labels: Record<string, string>, inspected: Fields): string[] {
  const { Memory, DeviceRequests } = fieldsOf(inspected['HostConfig']);
  const hasGpu = itemsOf(DeviceRequests).some((request) =>
    itemsOf(fieldsOf(request)['Capabilities']).flat().includes('gpu'),
  );
  const hasStorage = itemsOf(inspected['Mounts']).some((mount) => fieldsOf(mount)['Destination'] === '/data');
  return [
    ...(labels[capabilitiesLabel] ?? '').split(',').map((name) => name.trim()),
    hasGpu ? 'gpu_compute' : '',
    Number(Memory) > highMemoryBytes ? 'high_memory' : '',
    hasStorage ? 'storage' : '',
  ].filter((name) => name !== '');
}

function limitsOf(inspected: Fields): Record<string, number> {
  const { Memory, NanoCpus, CpuQuota, CpuPeriod } = fieldsOf(inspected['HostConfig']);
  const cores = Number(NanoCpus) / 1e9 || Number(CpuQuota) / (Number(CpuPeriod) || 100_000);
  return { ...(cores > 0 && { cpu_count: cores }), ...(Number(Memory) > 0 && { memory_limit: Number(Memory) }) };
}

/** Whether the container has asked to be used. Nodes carry the label too, for the earlier system's tools. */
export const isOffered = (labels: Record<string, string>): boolean =>
  labels[capableLabel]?.trim().toLowerCase() === 'true' && labels['conclave.cluster'] === undefined;

function obstacleOf(listed: Fields, address: string, port: string): string | undefined {
  const labels = labelsOf(listed);
  if (labels['conclave.cluster'] !== undefined) return `it is a node of the cluster "${labels['conclave.cluster']}"`;
  if (!isOffered(labels)) return `it lacks the label ${capableLabel}=true`;
  if (listed['State'] !== 'running') return `it is ${textOf(listed['State'])}`;
  if (textOf(listed['Status']).includes('(unhealthy)')) return 'the health check of its image fails';
  if (address === '') return 'it has no address of its own on the network';
  if (!/^[1-9]\d{0,4}$/.test(port) || Number(port) > 65_535)
    return `its port "${port.slice(0, 20)}" is no number from 1 to 65535: set the label ${portLabel}`;
  return undefined;
}

/** Describes a container from the engine's list and, if it is offered, from its details. */
export function candidateOf(listed: Fields, inspected: Fields, networkNames: readonly string[]): Candidate {
  const labels = labelsOf(listed);
  const networks = addressesOn(listed, networkNames);
  const address = Object.values(networks)[0]?.ip_address ?? '';
  const config = fieldsOf(inspected['Config']);
  const port = portOf(labels, config);
  const obstacle = obstacleOf(listed, address, port);
  const id = textOf(listed['Id']).slice(0, 12);
  // The names that links give a container have a second slash.
  const names = itemsOf(listed['Names']).map((name) => textOf(name).slice(1));
  return {
    id,
    name: names.find((name) => !name.includes('/')) ?? id,
    image: textOf(listed['Image']),
    url: obstacle === undefined ? `http://${address.includes(':') ? `[${address}]` : address}:${port}` : undefined,
    obstacle,
    secret: variableOf(config, 'CONCLAVE_AGENT_SECRET'),
    capabilities: capabilitiesOf(labels, inspected),
    resources: limitsOf(inspected),
    // Labels may hold secrets, such as the passwords of a reverse proxy.
    labels: isOffered(labels) ? labels : {},
    networks,
  };
}

const percent = (part: number, whole: number): number =>
  whole > 0 ? Math.min(100, Math.max(0, Math.round((100 * part) / whole))) : 0;

/** Reads what a container uses from the engine. Processor time is compared with the call before. */
export class ContainerUsage {
  readonly #engine: DockerEngine;
  readonly #id: string;
  #before: { usedNs: number; atMs: number } | undefined;

  constructor(engine: DockerEngine, id: string) {
    this.#engine = engine;
    this.#id = id;
  }

  /** `cores`: the container's limit, if it has one. Throws `EngineError`. */
  async read(cores: number | undefined): Promise<Record<string, number>> {
    const stats = fieldsOf(await this.#engine.read(`/containers/${this.#id}/stats?stream=false&one-shot=true`));
    const cpu = fieldsOf(stats['cpu_stats']);
    const memory = fieldsOf(stats['memory_stats']);
    const now = { usedNs: Number(fieldsOf(cpu['cpu_usage'])['total_usage']) || 0, atMs: performance.now() };
    const before = this.#before ?? now;
    this.#before = now;
    const cpuCount = cores ?? (Number(cpu['online_cpus']) || 1);
    // The kernel takes the cache of files back when memory is short, so "docker stats" leaves it out as well.
    const { inactive_file, total_inactive_file } = fieldsOf(memory['stats']);
    const used = Math.max(0, (Number(memory['usage']) || 0) - (Number(total_inactive_file ?? inactive_file) || 0));
    const limit = Number(memory['limit']) || 0;
    const traffic = Object.values(fieldsOf(stats['networks'])).map(fieldsOf);
    const total = (field: string): number => traffic.reduce((sum, one) => sum + (Number(one[field]) || 0), 0);
    return {
      cpu_count: cpuCount,
      cpu_usage_percent: percent((now.usedNs - before.usedNs) / 1e6, (now.atMs - before.atMs) * cpuCount),
      ...(limit > 0 && { memory_limit: limit, memory_usage: used, memory_percent: percent(used, limit) }),
      network_rx_bytes: total('rx_bytes'),
      network_tx_bytes: total('tx_bytes'),
    };
  }
}
