import type { DockerEngine } from '../../../../host/containers/docker-engine.ts';
import { fieldsOf } from './candidate.ts';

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
