import { type Losses, lossesOf, lossesText, noWork, type UnfinishedWork } from '../../lib/loss-text.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import { CallRefused } from '../output/command-error.ts';
import { type Consent, confirm } from '../output/confirm.ts';
import type { Console } from '../output/output.ts';
import { printable } from '../output/terminal-text.ts';

export const yesOption = ['--yes', 'confirm the deletion, also of unfinished runs, messages and forks'] as const;

/** Agents that are asked for their work at a time. */
const asksMax = 50;

/** Adds the API's confirmation to a path. */
export const forced = (path: string, force: boolean): string =>
  force ? `${path}${path.includes('?') ? '&' : '?'}force=true` : path;

/**
 * The user's consent to one command that deletes agents. The cluster refuses a request that would lose unfinished work,
 * and the request is forced only after the user has agreed to that loss.
 */
export class Deletion {
  readonly #consent: Consent;
  readonly #console: Pick<Console, 'err'>;
  #agreed: Losses = lossesOf([]);

  constructor(consent: Consent, console: Pick<Console, 'err'>) {
    this.#consent = consent;
    this.#console = console;
  }

  /** Asks before a command deletes agents that the user has not named one by one. */
  async confirmAgents(client: Pick<Client, 'get'>, agents: readonly string[]): Promise<void> {
    if (agents.length === 0 || this.#consent.yes === true) return;
    const losses = await workOf(client, agents);
    const what = agents.length === 1 ? 'one agent with its state' : `${agents.length} agents with their states`;
    const lost = lossesText(losses);
    await confirm(`This deletes ${what}${lost === '' ? '' : `, and loses ${lost}`}.`, this.#consent, this.#console);
    this.#agreed = losses;
  }

  /** Sends a request, and sends it again with `force` if the user agrees to what the cluster says would be lost. */
  async send<T>(request: (force: boolean) => Promise<T>): Promise<T> {
    try {
      return await request(false);
    } catch (error) {
      if (!(error instanceof CallRefused) || error.body.code !== 'workUnfinished') throw error;
      const { lost, losses } = error.body.details as { lost: string; losses?: Losses };
      const statement = `The deletion loses ${printable(lost)}.`;
      const isAgreed = losses === undefined ? lost === lossesText(this.#agreed) : isWithin(losses, this.#agreed);
      if (this.#consent.yes === true) this.#console.err.write(`${statement}\n`);
      else if (!isAgreed) await confirm(statement, this.#consent, this.#console);
      return request(true);
    }
  }
}

const isWithin = (losses: Losses, agreed: Losses): boolean =>
  (Object.keys(noWork) as (keyof UnfinishedWork)[]).every((kind) => losses[kind] <= agreed[kind]) &&
  losses.silent.every((agent) => agreed.silent.includes(agent));

async function workOf(client: Pick<Client, 'get'>, agents: readonly string[]): Promise<Losses> {
  const ask = async (agent: string) => {
    const work = await client.get<UnfinishedWork>(`/agents/${partOf(agent)}/unfinished`).catch((error: unknown) => {
      if (!(error instanceof CallRefused)) throw error;
      return error.body.code === 'agentUnknown' ? noWork : undefined;
    });
    return [agent, work] as const;
  };
  const reports = [];
  for (let at = 0; at < agents.length; at += asksMax)
    reports.push(...(await Promise.all(agents.slice(at, at + asksMax).map(ask))));
  return lossesOf(reports);
}
