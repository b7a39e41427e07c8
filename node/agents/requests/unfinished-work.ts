import type { Done, OperationOf } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { noWork, type UnfinishedWork } from '../../lib/loss-text.ts';
import { fromBytes } from '../../lib/text.ts';
import type { Hosting } from '../hosting/hosting.ts';
import type { Instance } from '../hosting/instance.ts';
import { type CodeWork, forksIn, unfinishedQuery } from '../model/branch.ts';
import type { Queries } from './code-queries.ts';

interface HostParts {
  hosting: Pick<Hosting, 'get'>;
  queries: Pick<Queries, 'ask'>;
  log: Pick<ReplicatedLog, 'state' | 'mayLead'>;
}

type Asked = Omit<OperationOf<'unfinishedWork'>, 'type'>;

/**
 * Reports at an agent's host what a deletion would destroy. The answer is a linearizable read, so a host that was
 * replaced gives none. With `closedBy`, only a closed instance answers, after its drain.
 */
export function reportWork(at: HostParts, request: string, asked: Asked, done: Done<'unfinishedWork'>): void {
  const { agent, closedBy } = asked;
  const { state } = at.log;
  if (state.agents.get(agent)?.active === undefined && at.log.mayLead()) return done({ ok: true, result: noWork });
  const instance = at.hosting.get(agent);
  const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
  const mayReport = (): boolean =>
    instance?.isCurrent === true && (closedBy === undefined || instance.closure.isInForce(closedBy));
  if (instance?.isCurrent !== true) return refuse();
  const report = (): void => {
    if (!mayReport()) return refuse();
    // Counted first: a task that ends during the read may turn into a message or a run that the read does not see.
    const tasks = instance.closure.tasksLeft + instance.results.deadLetterCount;
    // A dead-lettered message waits for an operator, as a task does.
    const unsettled = (): number => instance.mailTable.counts.messages + instance.mailTable.counts.deadLetters;
    const letters = unsettled();
    readOwnWork(at, request, asked, instance, (own) => {
      if (own === undefined) return refuse();
      const messages = Math.max(letters, unsettled()) + (own.messages ?? 0);
      const forks = forksIn(state.agents.get(agent)?.branches);
      done({ ok: true, result: { ...noWork, ...own, tasks, messages, forks } });
    });
  };
  if (closedBy === undefined) report();
  else instance.closure.whenDrained(closedBy, asked.ttlMs, report);
}

/** The work in an agent's state, as far as a module can tell. The state of a user's own code is opaque. */
function readOwnWork(
  { queries, log }: HostParts,
  request: string,
  { agent, ttlMs }: Asked,
  instance: Instance,
  done: (own: Partial<UnfinishedWork> | undefined) => void,
): void {
  const { modules } = log.state;
  if (modules.nodeCodeIn(instance.assignment.source)?.reportsWork) {
    const query = { type: 'query', agent, question: JSON.stringify(unfinishedQuery), ttlMs } as const;
    return queries.ask(request, query, (answer) =>
      done(answer.ok ? (JSON.parse(fromBytes(answer.result)) as CodeWork) : undefined),
    );
  }
  if (!instance.read((read) => done(read && {}))) done(undefined);
}
