import { setTimeout as delay } from 'node:timers/promises';
import type { FoundProgram } from '../../discovery.ts';
import type { Registration } from '../../registrant.ts';
import { askHealth, type GuardedClient } from '../guarded-client.ts';
import { type Candidate, fieldsOf } from './candidate.ts';
import type { Lease } from './lease.ts';

/** What a healthy program can do, or why it is none. `isSilent`: no HTTP server answered. */
type HealthCheck =
  Pick<Registration, 'protocol' | 'capabilities' | 'resources'> | { problem: string; isSilent?: boolean };

const isAmount = (entry: [string, unknown]): entry is [string, number] => typeof entry[1] === 'number' && entry[1] >= 0;

/** Asks a program what it can do. Many servers have `/health`, so only two forms of the answer count. Never rejects. */
export async function checkHealth(client: GuardedClient, url: string): Promise<HealthCheck> {
  const answer = await askHealth(client, url).catch((error: Error) => ({ reason: error.message, isSilent: true }));
  if ('reason' in answer) return { problem: answer.reason, isSilent: 'isSilent' in answer };
  const { capabilities, resources, status, agent_type: agentType } = answer.health;
  if (Array.isArray(capabilities)) {
    return {
      protocol: 'conclave',
      capabilities: capabilities.filter((name) => typeof name === 'string'),
      resources: Object.fromEntries(Object.entries(fieldsOf(resources)).filter(isAmount)),
    };
  }
  if (agentType === undefined)
    return { problem: `${url}/health lists no "capabilities", so the program runs no agents` };
  if (status !== 'healthy') return { problem: `${url}/health does not say "healthy"` };
  return { protocol: 'earlier', capabilities: ['agent_runner'], resources: {} };
}

export interface CandidateWatchInit {
  candidate: Candidate;
  source: Exclude<Registration['source'], 'registered'>;
  check(url: string): Promise<HealthCheck>;
  /** Reads the container's limits and usage from its engine. */
  usage?: (() => Promise<Record<string, number>>) | undefined;
  /** Without a lease the candidate is only described. */
  lease: Lease | undefined;
}

const checkEveryMs = 4_000;
/** A container runs before its server listens, so a new one is asked again soon: after a tenth of its age, or this. */
const retryMsMin = 50;
const busyPercent = 90;

/** The earlier system's score: 20 less for busy processors, and 20 less for short memory. */
const scoreOf = ({ cpu_usage_percent: cpu = 0, memory_percent: memory = 0 }: Record<string, number>): number =>
  100 - (cpu > busyPercent ? 20 : 0) - (memory > busyPercent ? 20 : 0);

/** Checks one candidate again and again, and renews its lease for as long as it is healthy. */
export class CandidateWatch {
  /** The latest description. Its id, name and address never change. */
  candidate: Candidate;
  readonly #init: CandidateWatchInit;
  readonly #foundMs = Date.now();
  #health: HealthCheck = { problem: 'it has not been checked yet' };
  #usage: Record<string, number> = {};
  #checkedMs: number | undefined;
  #healthyMs = this.#foundMs;
  #checking: Promise<void> | undefined;
  #isStopped = false;

  constructor(init: CandidateWatchInit) {
    this.candidate = init.candidate;
    this.#init = init;
  }

  /** Time since it was found or last healthy. */
  get silentMs(): number {
    return Date.now() - this.#healthyMs;
  }

  view(): FoundProgram {
    const { id, name, image, url, obstacle, labels, networks } = this.candidate;
    const healthProblem = 'problem' in this.#health ? this.#health.problem : undefined;
    const reason = obstacle ?? healthProblem ?? this.#init.lease?.problem ?? null;
    const { capabilities, resources } = this.#offer();
    return {
      id,
      name,
      image: image ?? null,
      url: url ?? null,
      usable: reason === null,
      reason,
      registrant: this.#init.lease?.registrant ?? null,
      capabilities,
      resources: { ...this.#usage, ...resources },
      labels,
      networks,
      score: healthProblem === undefined ? scoreOf(this.#usage) : 0,
      found_ms: this.#foundMs,
      checked_ms: this.#checkedMs ?? null,
    };
  }

  /** Checks the candidate until `stop`. Never rejects. */
  async run(): Promise<void> {
    while (!this.#isStopped && this.candidate.url !== undefined) {
      await this.check();
      const retryMs = Math.max(retryMsMin, (Date.now() - this.#foundMs) / 10);
      await delay(this.view().usable ? checkEveryMs : Math.min(checkEveryMs, retryMs), undefined, { ref: false });
    }
  }

  /** Checks the candidate now, or waits for the check that is under way. Never rejects. */
  check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  async #check(): Promise<void> {
    const { candidate } = this;
    const { check, usage } = this.#init;
    if (candidate.url === undefined) return;
    this.#health = await check(candidate.url);
    this.#checkedMs = Date.now();
    if ('problem' in this.#health) return;
    this.#healthyMs = this.#checkedMs;
    const { protocol } = this.#health;
    if (usage !== undefined) {
      // An engine takes up to a second for its figures, which a new container need not wait for.
      if (!this.view().usable) await this.#renew(candidate.url, protocol);
      // An engine that is away leaves the last figures, and does not make a healthy container unusable.
      this.#usage = await usage().catch(() => this.#usage);
    }
    await this.#renew(candidate.url, protocol);
  }

  async #renew(url: string, protocol: Registration['protocol']): Promise<void> {
    if (this.#isStopped) return;
    const { source, lease } = this.#init;
    const { id, name, image, secret } = this.candidate;
    const { cpu_count: _cores, memory_limit: _limit, ...load } = this.#usage;
    const metadata = image === undefined ? {} : { image, docker_id: id };
    const registration = { name, url, protocol, source, ...this.#offer(), metadata, secret };
    await lease?.renew(registration, { score: scoreOf(load), load });
  }

  /** What the program says of itself, with what the engine shows. A limit that the engine enforces goes before both. */
  #offer(): Pick<Registration, 'capabilities' | 'resources'> {
    const said = 'protocol' in this.#health ? this.#health : { capabilities: [], resources: {} };
    const { cpu_count, memory_limit } = this.#usage;
    const ofMachine = { ...(cpu_count && { cpu_count }), ...(memory_limit && { memory_limit }) };
    return {
      capabilities: [...new Set([...said.capabilities, ...this.candidate.capabilities])].sort(),
      resources: { ...ofMachine, ...said.resources, ...this.candidate.resources },
    };
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Stops, and ends the lease at once, so that the agents of a container that is gone do not wait for its expiry. */
  async withdraw(): Promise<void> {
    this.stop();
    await this.#checking;
    await this.#init.lease?.end();
  }
}
