import type { Operation, OperationOf, OperationType, Outcome, Results } from '../../kernel/interface/operation.ts';
import { ConclaveError, statusOf } from '../../kernel/model/errors.ts';

export type Ask = (operation: Operation) => Promise<Outcome>;

/** Rejects with a `ConclaveError` if the operation is refused. */
export async function resultOf<T extends OperationType>(
  ask: Ask,
  operation: OperationOf<T> & { type: T },
): Promise<Results[T]> {
  const outcome = (await ask(operation)) as Outcome<T>;
  if (outcome.ok) return outcome.result;
  const { code, message, details } = outcome.error;
  throw new ConclaveError(code, statusOf(code), message, details);
}
