import { randomUUID } from 'node:crypto';
import type { InboxCommand, InboxState, InboxStatus } from '../../../core/hub/inbox-state.ts';
import { type Priority, taskPriorities } from '../../../core/hub/message.ts';
import { ownerOf } from '../../../core/model/access/owner.ts';
import { ConclaveError, errors } from '../../../core/model/errors.ts';
import { mayActFor, type RegistrantView } from '../../../core/model/registrants/registrant.ts';
import { commandTaskId } from '../../../core/model/task-id.ts';
import { fromBytes, type RefusalCause, toBytes } from '../../../core/primitives/text.ts';
import type { Caller } from '../access.ts';
import { type Api, perform } from '../route.ts';

/** Enough for an inbox to be created, or recovered after the loss of its host. */
const inboxTtlMs = 20_000;
const waitsMax = 1_024;

/** The container with this id or name. The leader is asked only if this node knows no active one. */
export async function findContainer(api: Api, registrant: string): Promise<RegistrantView> {
  const [known] = await perform(api, { type: 'registrants', registrant, consistency: 'stale' }).catch(() => []);
  if (known?.state === 'active') return known;
  const [found] = await perform(api, { type: 'registrants', registrant, consistency: 'leader' });
  return found as RegistrantView;
}

export const isOwner = (caller: Caller, container: RegistrantView): boolean =>
  mayActFor(container, { owner: ownerOf(caller), asAdmin: caller.role === 'admin' });

export const notOwner = ({ name }: Caller, { id }: RegistrantView) => errors.ownerForbids({ registrant: id, name });

/** Reads the acknowledged state of an inbox, with the number of its step. Callers share the state, and must not change it. */
export const readInbox = (api: Api, agent: string) =>
  api.hub.inboxReads.read(agent, () => readInboxWithin(api, agent, inboxTtlMs));

/** Reads an inbox without sharing the read, for a caller whose deadline is too short to wait for another read. */
export async function readInboxWithin(api: Api, agent: string, ttlMs: number) {
  const { state, sequence } = await perform(api, { type: 'state', agent, ttlMs });
  return { state: JSON.parse(fromBytes(state)) as InboxState, sequence };
}

/** Resolves once the command's step is on a majority of the inbox's holders. */
export async function command(
  api: Api,
  agent: string,
  what: InboxCommand,
  priority: Priority = 'normal',
): Promise<InboxStatus> {
  const task = { agent, task: commandTaskId(randomUUID()), payload: toBytes(JSON.stringify(what)), ttlMs: inboxTtlMs };
  try {
    const { value } = await perform(api, { type: 'task', ...task, priority: taskPriorities[priority] });
    return JSON.parse(fromBytes(value)) as InboxStatus;
  } catch (error) {
    // If a task was sent twice, the host stores a lack of room as its result. The client's retry is a new task and may succeed.
    const cause = error instanceof ConclaveError ? (error.details['cause'] as RefusalCause | undefined) : undefined;
    if (cause?.code !== 'backlogFull') throw error;
    const { what, max, retryAfterMs } = cause;
    throw errors.backlogFull({ what, max, retryAfterMs });
  }
}

/**
 * Reads an inbox after each of its steps until `look` has seen enough, or `waitMs` are over, and returns the last view.
 * `look` returns the time until which it would go on waiting, ms since 1970.
 */
export async function watchInbox<View>(
  api: Api,
  agent: string,
  waitMs: number,
  look: (state: InboxState) => { view: View; untilMs: number },
): Promise<View> {
  const endMs = Date.now() + waitMs;
  const { open } = api.hub;
  for (;;) {
    const { state, sequence } = await readInbox(api, agent);
    const { view, untilMs } = look(state);
    const ttlMs = Math.min(endMs, untilMs) - Date.now();
    if (ttlMs <= 0) return view;
    if (open.waits >= waitsMax) throw errors.backlogFull({ what: 'requests that wait for messages', max: waitsMax });
    open.waits += 1;
    const outcome = await api.ask({ type: 'nextStep', agent, sequence, ttlMs });
    open.waits -= 1;
    // After any other error the time is over, or the next read says what is wrong.
    if (!outcome.ok && outcome.error.code === 'backlogFull') return view;
  }
}
