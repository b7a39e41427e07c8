import { dirname, join } from 'node:path';
import { everyType, type Grant } from '../../agents/model/agent-type.ts';
import { reasonBytes, whyIn } from '../../lib/text.ts';
import type { RunnerReport } from '../runner/ports.ts';
import { bestMechanism, type Launch, type Mechanism } from './mechanisms.ts';
import { type Reach, realPathOf, without } from './reach.ts';
import { installationOf, notOfTheSystem, systemPaths } from './system-paths.ts';

export interface ConfinementInit {
  /** `launcher.ts` or its build. Its directory has the node's other programs, too, and is readable. */
  launcher: string;
  /** Absolute paths of the operator's interpreters. */
  interpreters: readonly string[];
  /** Certificates and libraries that the operator names for all agents. */
  shared: readonly string[];
  /** The node's data, keys and sockets. They stay out of reach even inside a directory that is allowed. */
  hidden: readonly string[];
  grants: readonly Grant[];
  /** Default: the best one of this machine. */
  mechanism?: Mechanism | undefined;
}

/** Decides what each process with users' code may reach, and starts it under the mechanism that enforces that. */
export class Confinement {
  readonly mechanism: Mechanism;
  readonly #init: ConfinementInit;

  /** Throws if this build of Node cannot confine a process. */
  constructor(init: ConfinementInit) {
    // These types come with the program, and are no secret.
    const builtinTypes = realPathOf(join(dirname(init.launcher), 'agents'));
    const hidden = init.hidden.filter((path) => realPathOf(path) !== builtinTypes);
    // Agents that can write one grant must not redirect another by a link, so links count as they are now.
    this.#init = { ...init, hidden, grants: init.grants.map((grant) => ({ ...grant, path: realPathOf(grant.path) })) };
    this.mechanism = init.mechanism ?? bestMechanism(init.launcher, () => this.#reachOf(undefined));
  }

  /** Whether the type has grants of its own, which a process that was started for any type lacks. */
  hasGrants(type: string): boolean {
    return this.#init.grants.some((grant) => grant.type === type);
  }

  /**
   * Returns what to start in place of `launch`. `type`: undefined for a spare process, which may get any type without
   * grants. `own`: the process's code and its scratch directory.
   */
  confine(launch: Launch, type: string | undefined, own: Reach): Launch {
    const { read, write } = this.#reachOf(type);
    return this.mechanism.wrap(launch, {
      read: [...read, ...own.read.map(realPathOf)],
      write: [...write, ...own.write.map(realPathOf)],
    });
  }

  /** Listed anew for each process, because files come and go, and links change their targets. */
  #reachOf(type: string | undefined): Reach {
    const { launcher, interpreters, shared, hidden, grants } = this.#init;
    const system = systemPaths();
    const programs = [dirname(launcher), ...[process.execPath, ...interpreters].flatMap(installationOf)];
    const common = without([...system.read, ...programs, ...shared].map(realPathOf), [...hidden, ...notOfTheSystem]);
    const own = grants.filter((grant) => grant.type === type || grant.type === everyType);
    const granted = (isWritable: boolean): string[] =>
      without(
        own.flatMap((grant) => (grant.isWritable === isWritable ? grant.path : [])),
        hidden,
      );
    return { read: [...common, ...granted(false)], write: [...system.write, ...granted(true)] };
  }
}

/** How Node and Python name a refused call. */
const refusal = /\bEACCES\b|\[Errno 13]/;
/** Python names no path when it cannot create a semaphore. */
const ofSharedMemory = /\/dev\/shm|\[Errno 13] Permission denied$/;
const advice =
  "agents and flows are confined: they can write to TMPDIR, and the node's operator opens other paths with CONCLAVE_GRANTS";
const sharedMemoryAdvice = '; Python\'s multiprocessing and browsers need "*=/dev/shm:rw"';

/** Adds what to do to the text of an error that the confinement may have caused. The system says only "denied". */
export function withAdvice(message: string): string {
  if (!refusal.test(message) || message.includes(advice)) return message;
  return `${message} (${advice}${ofSharedMemory.test(message) ? sharedMemoryAdvice : ''})`;
}

function advisedRefusal(value: Uint8Array): Uint8Array {
  const { reason, late } = whyIn(value);
  const longer = withAdvice(reason);
  return longer === reason ? value : reasonBytes(longer, late ? { late } : {});
}

/** The same report, with advice in the reason of a refused task or a failed instance. */
export function advised(report: RunnerReport): RunnerReport {
  if (report.type === 'agentFailed') return { ...report, reason: withAdvice(report.reason) };
  return report.type === 'taskRan' && !report.ok ? { ...report, value: advisedRefusal(report.value) } : report;
}
