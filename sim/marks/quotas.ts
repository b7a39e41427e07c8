import { entryKinds } from '../../consensus/entry.ts';
import { decodeCommand } from '../../node/kernel/state/command.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import { mailerName } from '../agents/mailer.ts';
import { type LogWrite, logWritesIn } from '../oracle/written.ts';
import type { Observations } from './observations.ts';
import { MarkTable } from './table.ts';

const refusedWith =
  (why: RegExp) =>
  ({ outcome }: Observations['answered']) =>
    !outcome.ok && why.test(outcome.error.message);

const reportedWith =
  (text: RegExp) =>
  ({ report }: Observations['effect report']) =>
    text.test(report.text);

/** The log has no report of that command. */
const forgetsTypes = (write: LogWrite): boolean =>
  write.type === 'entry' &&
  write.entry.kind === entryKinds.command &&
  decodeCommand(write.entry.data, modules).kind === 'typesForget';

export const quotaMarks = new MarkTable()
  .mark('kv-keys-full', 'A write was refused because the key-value space had its most keys.')
  .on('answered', refusedWith(/space is full: at most \d+ keys/))
  .mark('kv-bytes-full', 'A write was refused because the key-value space had too few bytes left.')
  .on('answered', refusedWith(/space is full: at most \d+ bytes/))
  .mark('entry-tasks-full', 'An entry node refused a task because too many were pending there.')
  .on('answered', refusedWith(/\d tasks of agent \S+ at this node/))
  .mark('entry-bytes-full', 'An entry node refused a task because the pending ones were too large.')
  .on('answered', refusedWith(/bytes of tasks of agent \S+ at this node/))
  .mark('queue-bytes-full', 'A host refused a task because the queued ones were too large.')
  .on('answered', refusedWith(/bytes of tasks of agent \S+\. /))
  .mark('timers-full', 'A task failed because its agent would have had too many timers.')
  .on('answered', refusedWith(/it would have \d+ timers/))
  .mark('mailbox-bytes-full', "A client's task was refused because its agent's mailbox had too few bytes left.")
  .on('answered', refusedWith(/bytes of its messages and timers/))
  .mark('entry-requests-full', 'An entry node refused a request that is no task because too many were pending there.')
  .on('answered', refusedWith(/\d requests at this node/))
  .mark('message-finds-mailbox-full', "A message failed because its receiver's mailbox had too few bytes left.")
  .on('effect runTask', ({ agent, payload }) => agent === mailerName && /would be \d+ bytes/.test(fromBytes(payload)))
  .mark('late-answer-not-awaited', 'A late answer was dropped because its receiver awaited too many newer ones.')
  .on('effect report', reportedWith(/no longer waits for that answer/))
  .mark('members-full', 'A node was not admitted because the cluster had its most members.')
  .on('effect report', reportedWith(/its limit of \d+ members/))
  .mark('types-full', 'A deployment or a restore was refused because the cluster had its most types.')
  .on('answered', refusedWith(/limit of agent types/))
  .mark('type-forgotten-for-restore', 'A leader proposed to forget an unused type, to make room for a restore.')
  .on('durable', (writes) => logWritesIn(writes).some(forgetsTypes))
  .mark('via-node-replaced', "A node that could host remote agents replaced another in a registrant's full via.")
  .on('effect report', reportedWith(/replaces it, to host agents/))
  .mark('holder-full', 'A holder refused a state because the states that it keeps were too large.')
  .on('holderFull')
  .mark('keeper-full', 'A branch could not run because its host kept too many branches and forks.')
  .on('effect report', reportedWith(/keeps its limit of \d+ branches/))
  .mark('branch-waits-for-room', 'A branch waited at its keeper because its agent had too many branches and forks.')
  .on('branchWaits');
