import { commandTaskId } from '../../node/agents/model/task-id.ts';
import type { Answers, Command, CommandResult, Query } from '../../node/features/flows/model/requests.ts';
import type { Operation, Results } from '../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../node/lib/text.ts';
import { type PatientClient, ttlMs } from '../clients/patient-client.ts';
import { Violation } from '../engine/checker.ts';

/** The operations of `FlowService`, with callbacks: its promises would not go on before virtual time does. */
export class FlowRequests {
  readonly #client: PatientClient;
  readonly #unique: () => string;

  constructor(client: PatientClient, unique: () => string) {
    this.#client = client;
    this.#unique = unique;
  }

  command(agent: string, command: Command, done: (result: CommandResult) => void = () => {}): void {
    const payload = toBytes(JSON.stringify(command));
    this.ask({ type: 'task', agent, task: commandTaskId(this.#unique()), payload, ttlMs }, (result) =>
      done(JSON.parse(fromBytes((result as Results['task']).value)) as CommandResult),
    );
  }

  query<Q extends Query>(agent: string, query: Q, done: (answer: Answers[Q['kind']]) => void): void {
    this.ask({ type: 'query', agent, question: JSON.stringify(query), ttlMs }, (result) =>
      done(JSON.parse(fromBytes(result as Results['query'])) as Answers[Q['kind']]),
    );
  }

  /** No refusal is expected but those after which a client asks again. */
  ask(operation: Operation, done: (result: unknown) => void): void {
    this.#client.ask(operation, (outcome) => {
      if (!outcome.ok) throw new Violation('flows', `a ${operation.type} was refused: ${outcome.error.message}`);
      done(outcome.result);
    });
  }
}
