import { ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { flowErrors } from '../model/errors.ts';
import { flowLimits } from '../model/limits.ts';
import { type Manifest, settingsOf } from '../model/manifest.ts';
import { type Command, cancelledBy, readApprovalId, whyNotDeletable } from '../model/requests.ts';
import { isSameValue } from '../model/value.ts';
import { cancelRun, retryRun } from './cancellation.ts';
import type { Journal } from './journal.ts';
import { type ApprovalAnswer, answerApproval, endIfTooLarge, killRun, takeSignal, waitFor } from './lifecycle.ts';
import { discard } from './retention.ts';
import type { Run } from './run.ts';
import { isSpent } from './spent-ids.ts';

type CommandOf<K extends Command['kind']> = Extract<Command, { kind: K }>;
/** `isNew`: false if the command had taken effect before. */
type CommandOutcome = { run: Run; isNew: boolean } | ConclaveError;

/** Carries out what a user asks. */
export function executeCommand(journal: Journal, manifest: Manifest, command: Command): CommandOutcome {
  if (command.kind === 'start') return start(journal, manifest, command);
  if (command.kind === 'answer') return answer(journal, command);
  const run = journal.find(command.run);
  if (run === undefined || (command.kind === 'delete' && command.startedMs !== run.start.atMs))
    return flowErrors.runUnknown({ flow: journal.type, run: command.run });
  const isNew =
    command.kind === 'signal'
      ? signal(journal, run, command)
      : command.kind === 'cancel'
        ? cancel(journal, run, command)
        : command.kind === 'retry'
          ? retry(journal, run, command)
          : remove(journal, run);
  return isNew instanceof ConclaveError ? isNew : { run, isNew };
}

function start(journal: Journal, { flows, code }: Manifest, command: CommandOf<'start'>): CommandOutcome {
  const { kind: _, newest: __, run: id, ...given } = command;
  const { flow, input } = given;
  const known = journal.runs.get(id);
  if (known?.isDiscarded)
    return flowErrors.runRefuses({
      run: id,
      reason: 'it is being deleted with the runs that it called. Try again later',
    });
  if (known !== undefined) {
    const isSame = known.start.flow === flow && isSameValue(known.start.input, input);
    return isSame ? { run: known, isNew: false } : flowErrors.runExists({ flow: known.start.flow, run: id });
  }
  const spec = flows.find(({ name }) => name === flow);
  if (spec === undefined) return flowErrors.flowUnknown({ flow });
  if (isSpent(journal, id))
    return flowErrors.runRefuses({
      run: id,
      reason: 'its id may be that of a run which is no longer kept. Use a new id',
    });
  return { run: journal.startRun({ id, code, ...given, ...settingsOf(spec) }), isNew: true };
}

const hasEnded = (run: Run): string => (run.end?.status === 'cancelled' ? 'was cancelled' : `has ${run.end?.status}`);

function answer(journal: Journal, { approval, approved, by, comment, request }: CommandOf<'answer'>): CommandOutcome {
  const asked = journal.findApproval(readApprovalId(approval).code);
  if (asked === undefined) return flowErrors.approvalUnknown({ approval });
  const { run, operation } = asked;
  if (operation.closed?.error !== undefined)
    return flowErrors.approvalAnswered({ approval, answer: 'is not needed: its run was cancelled' });
  if (operation.closed !== undefined) {
    const before = JSON.parse(operation.closed.value as string) as ApprovalAnswer;
    const isAlike = before.approved === approved && before.by === by;
    // Several people may have tokens of one name, so only the same request counts as a repetition.
    if (isAlike && (before.comment ?? '') === (comment ?? '') && operation.closed.request === request)
      return { run, isNew: false };
    const given = before.by === null ? 'has timed out' : `was ${before.approved ? 'given' : 'refused'} by ${before.by}`;
    if (!isAlike) return flowErrors.approvalAnswered({ approval, answer: given });
    return flowErrors.approvalAnswered({ approval, answer: `${given} before this answer came`, alikeIn: run.id });
  }
  if (run.end !== undefined) {
    const until = run.end.status === 'succeeded' ? '' : ' until a retry';
    return flowErrors.approvalAnswered({ approval, answer: `is not needed${until}: its run ${hasEnded(run)}` });
  }
  answerApproval(journal, run, operation, { approved, by, ...(comment && { comment }) }, request);
  return { run, isNew: true };
}

function signal(journal: Journal, run: Run, { name, id, value }: CommandOf<'signal'>): boolean | ConclaveError {
  if (run.signals?.has(id)) return false;
  const { signalsMax } = flowLimits;
  const backlog = run.signals?.values().filter(Boolean).toArray().length ?? 0;
  if (backlog >= signalsMax && waitFor(run, name) === undefined) {
    return errors.backlogFull({ what: `events that the run "${run.id}" has not asked for`, max: signalsMax });
  }
  if (run.end !== undefined || endIfTooLarge(journal, run)) {
    return flowErrors.runRefuses({ run: run.id, reason: `it ${hasEnded(run)}, and takes no events` });
  }
  journal.write(run, { t: 'signalled', name, id, value });
  takeSignal(journal, run, name);
  return true;
}

function cancel(journal: Journal, run: Run, { by, kills }: CommandOf<'cancel'>): boolean | ConclaveError {
  if (run.end?.status === 'cancelled') return false;
  if (run.end !== undefined) return flowErrors.runRefuses({ run: run.id, reason: `it ${hasEnded(run)} already` });
  if (!kills) return cancelRun(journal, run, cancelledBy(by));
  killRun(journal, run, cancelledBy(by, kills));
  return true;
}

function retry(journal: Journal, run: Run, { endedMs }: CommandOf<'retry'>): boolean | ConclaveError {
  const { parent } = run.start;
  const refuse = (reason: string) => flowErrors.runRefuses({ run: run.id, reason });
  if (parent !== undefined)
    return refuse(`its answer goes to "${parent.run}" once. Retry that run, which retries this one`);
  if (run.end?.atMs !== endedMs)
    return run.retries > 0 ? false : refuse('it has not ended. Only a run that failed or was cancelled can be retried');
  if (run.end.status === 'succeeded') return refuse('it has succeeded. Start a new run');
  if (run.end.status === 'cancelled' && !run.end.isKilled && run.hasCleanedUp)
    return refuse('it has cleaned up, which may have undone its kept steps. Start a new run');
  retryRun(journal, run);
  return true;
}

function remove(journal: Journal, run: Run): true | ConclaveError {
  const reason = whyNotDeletable({ endedMs: run.end?.atMs, parent: run.start.parent });
  if (reason !== undefined) return flowErrors.runRefuses({ run: run.id, reason });
  discard(journal, run);
  return true;
}
