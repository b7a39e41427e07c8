import type { RunInfo } from './wire.ts';

/**
 * The cluster refused a request, or could not be asked. `code` is one of the API, or one of the client: `unreachable`,
 * `untrusted`, `notANode`, `notConnected`, `codeInvalid`.
 */
export class ConclaveError extends Error {
  override readonly name = 'ConclaveError';
  readonly code: string;
  /** HTTP status; 0 without an answer. */
  readonly status: number;
  readonly details: Record<string, unknown>;

  constructor(code: string, message: string, more: { status?: number; details?: object; cause?: unknown } = {}) {
    super(message, 'cause' in more ? { cause: more.cause } : {});
    this.code = code;
    this.status = more.status ?? 0;
    this.details = { ...more.details };
  }
}

/** A run has failed or was cancelled. `run.error` has the name, message and code of what its function threw. */
export class RunFailed extends Error {
  override readonly name = 'RunFailed';
  readonly run: RunInfo;
  /** That of `run.error`. */
  readonly code: string | number | undefined;

  constructor(run: RunInfo) {
    const how = run.status === 'cancelled' ? 'was cancelled' : 'failed';
    super(`The run "${run.id}" of ${run.flow} ${how}${run.error ? `: ${run.error.name}: ${run.error.message}` : '.'}`);
    this.run = run;
    this.code = run.error?.code;
  }
}

/** Text that was given out of a stream is void: a new try says something else, or the stream has failed. */
export interface TextChange {
  stream: string;
  name: string;
  /** All that was given out of this stream since its last change. */
  discarded: string;
}

/** `run.text()` has given out text that is void, and has no `onRestart`. The run goes on. */
export class StreamRestarted extends Error {
  override readonly name = 'StreamRestarted';
  readonly change: TextChange;

  constructor(change: TextChange) {
    super(
      `The text so far of the stream "${change.name}" is void, since its try has failed. The run is not affected. ` +
        'Discard the text and call text() again, or pass onRestart.',
    );
    this.change = change;
  }
}

const noEffect = /(Nothing was changed|No run was started|No request was sent)\./;

export const safeToRepeat = (id: string | undefined): string =>
  id === undefined ? 'it is safe to repeat' : `it is safe to repeat with the id "${id}"`;

/** A refusal speaks of one try. As the error of a call, it has the call's id and admits the effect of earlier tries. */
export function errorOfCall(error: ConclaveError, id: string | undefined, isUnsure: boolean): ConclaveError {
  if (id !== undefined) error.details['id'] ??= id;
  if (!isUnsure) return error;
  const { code, status, details } = error;
  const message = error.message.replace(noEffect, () => `An earlier try may have taken effect; ${safeToRepeat(id)}.`);
  const more = { status, details: { ...details, may_have_happened: true } };
  return new ConclaveError(code, message, 'cause' in error ? { ...more, cause: error.cause } : more);
}

/** Reads the error in an answer of a node. */
export function refusalOf(status: number, text: string, node: string): ConclaveError {
  try {
    const { code, message, details } = JSON.parse(text).error;
    if (typeof code === 'string' && typeof message === 'string') {
      return new ConclaveError(code, message, { status, details });
    }
  } catch {
    // The answer comes from a proxy, or from another program at that address.
  }
  const message = `${node} answered with status ${status}, but not as a Conclave node does. Check the address.`;
  return new ConclaveError('notANode', message, { status });
}
