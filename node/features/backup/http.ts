import type { ServerResponse } from 'node:http';
import { type Static, Type } from 'typebox';
import { flag, list, number, orNull, text } from '../../http/json/fields.ts';
import { type Api, base, perform, type Route, rawHeaders, thrown } from '../../http/routes/route.ts';
import { type ErrorBody, errors } from '../../kernel/model/errors.ts';
import { type BackupSchedule, type ScheduledBackups, scheduleLimits } from './schedule.ts';

const { textLengthMax, everyMsMin, keepMax } = scheduleLimits;
/** A client that reads nothing for this long would keep the checkpoints in the nodes' memory, ms. */
const stalledMs = 120_000;

const MayBePartial = Type.Optional(Type.Boolean({ description: 'go on without agents whose state cannot be read' }));
const TakeBody = Type.Object(
  {
    partial: MayBePartial,
    unsafe_link_keys: Type.Optional(
      Type.Boolean({ description: "include the keys of sites' links; for a client that encrypts the file" }),
    ),
  },
  { additionalProperties: false },
);

const Text = (description: string) => Type.String({ minLength: 1, maxLength: textLengthMax, description });
const ScheduleBody = Type.Object(
  {
    cron: Type.Optional(Text('five fields; give this or `every_ms`')),
    time_zone: Type.Optional(Text('IANA name, for `cron`; UTC when omitted')),
    every_ms: Type.Optional(Type.Integer({ minimum: everyMsMin, maximum: 366 * 86_400_000 })),
    to: Text('an absolute path on the nodes, or `s3://bucket/prefix?endpoint=…&region=…`'),
    keep: Type.Integer({ minimum: 1, maximum: keepMax, default: 7 }),
    encrypt: Type.Optional(
      Type.Boolean({ description: "with the passphrase in each node's file of secrets; the default" }),
    ),
    unsafe_unencrypted: Type.Optional(Type.Boolean({ description: 'store all data in the clear' })),
    partial: MayBePartial,
  },
  { additionalProperties: false },
);

const Schedule = Type.Object({
  cron: orNull(text()),
  time_zone: orNull(text()),
  every_ms: orNull(number()),
  to: text(),
  keep: number(),
  encrypt: flag(),
  partial: flag(),
  due_ms: orNull(number(), 'when the next backup is due; in the past while it is being taken'),
  last: orNull(
    Type.Object({ name: text(), bytes: number(), taken_ms: number(), missing: number('agents that it lacks') }),
    'the last scheduled backup that was stored',
  ),
  failure: orNull(Type.Object({ at_ms: number(), reason: text() }), 'set if the last scheduled backup failed'),
});
const ScheduleAnswer = Type.Object({ schedule: orNull(Schedule) });
export type ScheduleAnswer = Static<typeof ScheduleAnswer>;

const BackupsAnswer = Type.Object({
  backups: list(
    Type.Object({
      location: text('the argument for `conclave restore`'),
      cluster: text(),
      due_ms: number(),
      bytes: number(),
      partial: flag(),
    }),
  ),
});
export type BackupsAnswer = Static<typeof BackupsAnswer>;

function scheduleIn({
  cron,
  time_zone,
  every_ms,
  to,
  keep,
  unsafe_unencrypted: isPlain = false,
  encrypt = !isPlain,
  partial = false,
}: Static<typeof ScheduleBody>): BackupSchedule {
  if (encrypt === isPlain)
    throw errors.bodyMalformed({
      reason: 'backups are encrypted unless "unsafe_unencrypted" is true, and "encrypt" says otherwise',
    });
  const rest = { to, keep, encrypt, partial };
  if (cron !== undefined && every_ms === undefined) return { when: { cron, timeZone: time_zone ?? 'UTC' }, ...rest };
  if (every_ms !== undefined && (cron ?? time_zone) === undefined) return { when: { everyMs: every_ms }, ...rest };
  throw errors.bodyMalformed({ reason: 'a schedule has either "cron", perhaps with "time_zone", or "every_ms"' });
}

async function scheduleJson(
  api: Api,
  { backups }: { backups?: ScheduledBackups | undefined },
): Promise<ScheduleAnswer> {
  if (backups === undefined) return { schedule: null };
  const { schedule, last, failure } = backups;
  const { when, ...rest } = schedule;
  return {
    schedule: {
      cron: 'cron' in when ? when.cron : null,
      time_zone: 'cron' in when ? when.timeZone : null,
      every_ms: 'everyMs' in when ? when.everyMs : null,
      ...rest,
      due_ms: (await api.backups()).dueMs(backups) ?? null,
      last: last ? { name: last.name, bytes: last.bytes, taken_ms: last.takenMs, missing: last.missing } : null,
      failure: failure ? { at_ms: failure.atMs, reason: failure.reason } : null,
    },
  };
}

const unusable =
  ({ nodeName: node }: Api) =>
  (error: Error): never => {
    throw errors.scheduleUnusable({ node, reason: error.message });
  };

/** Resolves when the bytes have left; false if the client is gone, or has stopped reading. */
function send(response: ServerResponse, bytes: Uint8Array): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isSent: boolean): void => {
      clearTimeout(timer);
      response.off('close', fail);
      resolve(isSent);
    };
    const fail = (): void => end(false);
    const timer = setTimeout(fail, stalledMs);
    response.once('close', fail).write(bytes, (error) => end(!error));
  });
}

/** An answer that is not whole ends without its last chunk, so that any HTTP client reports a failure. */
async function sendAll(response: ServerResponse, first: Uint8Array, rest: AsyncGenerator<Uint8Array>): Promise<void> {
  try {
    for (let next: IteratorResult<Uint8Array> = { value: first }; !next.done; next = await rest.next())
      if (!(await send(response, next.value))) return void response.destroy();
    response.end();
  } catch {
    // The last bytes have told the reason.
    response.destroy();
  } finally {
    await rest.return(undefined);
  }
}

const schedulePath = `${base}/backups/schedule`;

/** The routes that take a backup, and those about scheduled backups. */
export const backupRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: `${base}/backups`,
    role: 'admin',
    summary: 'Takes a backup, and streams it as the answer',
    description:
      "The file is not encrypted, and has all of the cluster's data. If the backup fails after its first bytes, the " +
      'connection is closed before the end of the answer, and the file has no trailer.',
    body: TakeBody,
    errors: ['backupFailed', 'agentsUnreadable'],
    async handle(api, request, reply) {
      const { partial = false, unsafe_link_keys: hasLinkKeys = false } = request.body as Static<typeof TakeBody>;
      const file = (await api.backups()).take({ partial, hasLinkKeys });
      const first = await file.next().catch((error: { body?: ErrorBody }) => {
        throw error.body === undefined ? error : thrown(error.body);
      });
      reply.hijack();
      reply.raw.writeHead(200, { ...rawHeaders(api, reply), 'content-type': 'application/octet-stream' });
      await sendAll(reply.raw, first.value, file);
    },
  },
  {
    method: 'GET',
    url: `${base}/backups`,
    role: 'admin',
    summary: 'Lists the backups in the store of the schedule, newest first',
    description: 'The node that is asked reads the store. Without a schedule the list is empty.',
    answer: BackupsAnswer,
    errors: ['scheduleUnusable'],
    async handle(api): Promise<BackupsAnswer> {
      const { backups } = await perform(api, { type: 'backupSchedule', consistency: 'leader' });
      return { backups: backups ? await (await api.backups()).list(backups.schedule.to).catch(unusable(api)) : [] };
    },
  },
  {
    method: 'GET',
    url: schedulePath,
    role: 'admin',
    summary: 'Returns the schedule of backups with its last outcomes',
    answer: ScheduleAnswer,
    handle: async (api) => scheduleJson(api, await perform(api, { type: 'backupSchedule', consistency: 'leader' })),
  },
  {
    method: 'PUT',
    url: schedulePath,
    role: 'admin',
    summary: 'Sets the schedule by which the leader takes backups',
    description: 'The node that is asked first tries the store with an empty file. The log rises to version 4.',
    body: ScheduleBody,
    answer: ScheduleAnswer,
    errors: ['scheduleUnusable'],
    async handle(api, request) {
      const schedule = scheduleIn(request.body as Static<typeof ScheduleBody>);
      await (await api.backups()).check(schedule).catch(unusable(api));
      return scheduleJson(api, await perform(api, { type: 'setBackupSchedule', schedule }));
    },
  },
  {
    method: 'DELETE',
    url: schedulePath,
    role: 'admin',
    summary: 'Ends scheduled backups; those in the store stay',
    answer: ScheduleAnswer,
    handle: async (api) => scheduleJson(api, await perform(api, { type: 'setBackupSchedule' })),
  },
];
