import type { Decisions } from '../log/decisions.ts';
import type { LogUpgrade } from '../membership/log-upgrade.ts';
import { versionWith } from '../state-machine/type-version.ts';

/** The code that commands without a result bring for one type. */
interface Coming {
  count: number;
  /** All their sources. There are no more of them than commands that the log takes at a time. */
  sources: string[];
  /** The source of the last deployment among them. */
  deployed?: string;
}

/**
 * Raises the version of the log before a deployment returns to code that its type still keeps. Below that version the
 * code gets a second number, and the numbers decide between `migrate` and `rollback`. Other deployments leave the way
 * back to an older program open.
 */
export class KeptVersions {
  readonly #log: Pick<Decisions, 'state' | 'isProposed'>;
  readonly #logUpgrade: Pick<LogUpgrade, 'raiseUnasked'>;
  readonly #coming = new Map<string, Coming>();

  constructor(log: Pick<Decisions, 'state' | 'isProposed'>, logUpgrade: Pick<LogUpgrade, 'raiseUnasked'>) {
    this.#log = log;
    this.#logUpgrade = logUpgrade;
  }

  /**
   * To be called right before a command with code is proposed; the returned function, when it has its result. A restore
   * and a move add their code without making it the present one. While a member is too old, a deployment goes on as it is.
   */
  expect(type: string, source: string | undefined, how: 'deployed' | 'added'): () => void {
    if (source === undefined) return () => {};
    const coming = this.#coming.get(type) ?? { count: 0, sources: [] };
    if (how === 'deployed') {
      if (this.#mayReturnTo(type, source, coming)) this.#logUpgrade.raiseUnasked('keptVersions');
      coming.deployed = source;
    }
    coming.count += 1;
    if (!coming.sources.includes(source)) coming.sources.push(source);
    this.#coming.set(type, coming);
    return () => void (--coming.count === 0 && this.#coming.delete(type));
  }

  /** Whether the type may have this source beside its present one when the next command is applied. */
  #mayReturnTo(name: string, source: string, coming: Coming): boolean {
    const type = this.#log.state.types.get(name);
    const isKept = type !== undefined && versionWith(type, (code) => code.source === source) !== undefined;
    if (!isKept && !coming.sources.includes(source)) return false;
    // The proposed command may be the end of the rollout.
    const mayChange = type?.rollout !== undefined && this.#log.isProposed('rollout', name);
    return mayChange || (type?.rollout === undefined && source !== (coming.deployed ?? type?.source));
  }
}
