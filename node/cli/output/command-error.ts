import type { ErrorBody } from '../../kernel/model/errors.ts';

/** Thrown when the cluster refused a request, with the cluster's own error. */
export class CallRefused extends Error {
  readonly body: ErrorBody;
  /** HTTP status. */
  readonly status: number;
  /** The answer to an earlier attempt was lost. */
  mayHaveHappened = false;

  constructor(body: ErrorBody, status: number) {
    super(body.message);
    this.body = body;
    this.status = status;
  }
}

/** Thrown when no node of the cluster answered in time. */
export class ClusterUnreachable extends Error {
  override readonly name = 'ClusterUnreachable';
}

/** Thrown for invalid arguments, before anything was sent to the cluster. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/** Thrown when a command refuses to continue, or fails on the way; its message says what has changed. */
export class CommandRefused extends Error {
  override readonly name = 'CommandRefused';
  /** Whether the answer of the cluster was printed already. */
  readonly isAnswered: boolean;

  constructor(message: string, { isAnswered = false } = {}) {
    super(message);
    this.isAnswered = isAnswered;
  }
}

/** Thrown when states would be deleted without the user's consent. Nothing was changed. */
export class Unconfirmed extends Error {
  override readonly name = 'Unconfirmed';
}
