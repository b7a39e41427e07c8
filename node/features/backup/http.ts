import type { ServerResponse } from 'node:http';
import { type Static, type TObject, Type } from 'typebox';
import type { JsonOf } from '../../http/json/route-types.ts';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { type Api, base, perform, type Route, rawHeaders, thrown } from '../../http/routes/route.ts';
import type { OperationOf } from '../../kernel/interface/operation.ts';
import { type ErrorBody, errors } from '../../kernel/model/errors.ts';
import { described, flag, Id, list, number, optional, text } from '../../kernel/schema.ts';
import { fromJson, noBytes } from '../../lib/text.ts';
import { backupErrors } from './codes.ts';
import { restoreLimits, scheduleLimits } from './limits.ts';
import { backup } from './module.ts';
import { type BackupService, type Output, operations, restoreStepTypes } from './operations.ts';
import type { BackupSchedule } from './state.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    backups(): Promise<BackupService>;
  }
}

const { textLengthMax, everyMsMin, keepMax } = scheduleLimits;
/** A client that reads nothing for this long would keep the nodes from reusing the space of pinned rows. */
const stalledMs = 120_000;

const role = 'admin';
const partial = optional(flag('go on without agents whose state cannot be read'));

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

/** An answer that is incomplete ends without its last chunk, so that any HTTP client reports a failure. */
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

const takeRoute = defineRoute(
  backup,
  { partial, unsafeLinkKeys: optional(flag("include the keys of sites' links; for a client that encrypts the file")) },
  {
    method: 'POST',
    url: `${base}/backups`,
    role,
    summary: 'Takes a backup, and streams it as the answer',
    description:
      "The file is not encrypted, and has all of the cluster's data. If the backup fails after its first bytes, the " +
      'connection is closed before the end of the answer, and the file has no trailer.',
    body: ['partial', 'unsafeLinkKeys'],
    errors: ['backupFailed', 'agentsUnreadable'],
    async handle({ partial = false, unsafeLinkKeys: hasLinkKeys = false }, api, _request, reply) {
      const file = (await api.host.backups()).take({ partial, hasLinkKeys });
      const first = await file.next().catch((error: { body?: ErrorBody }) => {
        throw error.body === undefined ? error : thrown(error.body);
      });
      reply.hijack();
      reply.raw.writeHead(200, { ...rawHeaders(api, reply), 'content-type': 'application/octet-stream' });
      await sendAll(reply.raw, first.value, file);
    },
  },
);

const Text = (description: string) => Type.String({ minLength: 1, maxLength: textLengthMax, description });
const scheduleFields = {
  cron: optional(Text('five fields; give this or `every_ms`')),
  timeZone: optional(Text('IANA name, for `cron`; UTC when omitted')),
  everyMs: optional(Type.Integer({ minimum: everyMsMin, maximum: 366 * 86_400_000 })),
  to: Text('an absolute path on the nodes, or `s3://bucket/prefix?endpoint=…&region=…`'),
  keep: Type.Integer({ minimum: 1, maximum: keepMax, default: 7 }),
  encrypt: optional(flag("with the passphrase in each node's file of secrets; the default")),
  unsafeUnencrypted: optional(flag('store all data in the clear')),
  partial,
};

function scheduleIn(given: Static<TObject<typeof scheduleFields>>): BackupSchedule {
  const { cron, timeZone, everyMs, to, keep, unsafeUnencrypted = false, partial = false } = given;
  const { encrypt = !unsafeUnencrypted } = given;
  if (encrypt === unsafeUnencrypted)
    throw errors.bodyMalformed({
      reason: 'backups are encrypted unless "unsafe_unencrypted" is true, and "encrypt" says otherwise',
    });
  const rest = { to, keep, encrypt, partial };
  if (cron !== undefined && everyMs === undefined) return { when: { cron, timeZone: timeZone ?? 'UTC' }, ...rest };
  if (everyMs !== undefined && (cron ?? timeZone) === undefined) return { when: { everyMs }, ...rest };
  throw errors.bodyMalformed({ reason: 'a schedule has either "cron", perhaps with "time_zone", or "every_ms"' });
}

const ScheduleAnswer = Type.Object({
  schedule: optional(
    Type.Object({
      cron: optional(text()),
      timeZone: optional(text()),
      everyMs: optional(number()),
      to: text(),
      keep: number(),
      encrypt: flag(),
      partial: flag(),
      dueMs: optional(number('when the next backup is due; in the past while it is being taken')),
      last: optional(
        Type.Object(
          { name: text(), bytes: number(), takenMs: number(), missing: number('agents that it lacks') },
          { description: 'the last scheduled backup that was stored' },
        ),
      ),
      failure: optional(
        Type.Object({ atMs: number(), reason: text() }, { description: 'set if the last scheduled backup failed' }),
      ),
    }),
  ),
});
export type ScheduleAnswer = JsonOf<typeof ScheduleAnswer>;

async function shown(api: Api, { backups }: Output<'backupSchedule'>): Promise<Static<typeof ScheduleAnswer>> {
  if (backups === undefined) return {};
  const { schedule, last, failure } = backups;
  return {
    schedule: { ...schedule, ...schedule.when, dueMs: (await api.host.backups()).dueMs(backups), last, failure },
  };
}

const BackupsAnswer = Type.Object({
  backups: list(
    Type.Object({
      location: text('the argument for `conclave restore`'),
      cluster: text(),
      // The command line prints the same objects when it reads a store itself.
      due_ms: number(),
      bytes: number(),
      partial: flag(),
    }),
  ),
});
export type BackupsAnswer = Static<typeof BackupsAnswer>;

const unusable =
  ({ nodeName: node }: Api) =>
  (error: Error): never => {
    throw backupErrors.scheduleUnusable({ node, reason: error.message });
  };

const readSchedule = (api: Api) => perform(api, { type: 'backupSchedule', consistency: 'leader' });
const ofSchedule = { url: `${base}/backups/schedule`, role, answer: ScheduleAnswer } as const;

const scheduleRoutes = [
  defineRoute(
    backup,
    {},
    {
      method: 'GET',
      url: `${base}/backups`,
      role,
      summary: 'Lists the backups in the store of the schedule, newest first',
      description: 'The node that is asked reads the store. Without a schedule the list is empty.',
      answer: BackupsAnswer,
      errors: ['scheduleUnusable'],
      async handle(_input, api) {
        const { backups } = await readSchedule(api);
        return {
          backups: backups && (await (await api.host.backups()).list(backups.schedule.to).catch(unusable(api))),
        };
      },
    },
  ),
  defineRoute(
    backup,
    {},
    {
      ...ofSchedule,
      method: 'GET',
      summary: 'Returns the schedule of backups with its last outcomes',
      handle: async (_input, api) => shown(api, await readSchedule(api)),
    },
  ),
  defineRoute(backup, scheduleFields, {
    ...ofSchedule,
    method: 'PUT',
    summary: 'Sets the schedule by which the leader takes backups',
    description: 'The node that is asked first tries the store with an empty file. The log rises to version 4.',
    body: ['cron', 'timeZone', 'everyMs', 'to', 'keep', 'encrypt', 'unsafeUnencrypted', 'partial'],
    errors: ['scheduleUnusable'],
    async handle(input, api) {
      const schedule = scheduleIn(input);
      await (await api.host.backups()).check(schedule).catch(unusable(api));
      return shown(api, await perform(api, { type: 'setBackupSchedule', schedule }));
    },
  }),
  defineRoute(
    backup,
    {},
    {
      ...ofSchedule,
      method: 'DELETE',
      summary: 'Ends scheduled backups; those in the store stay',
      handle: async (_input, api) => shown(api, await perform(api, { type: 'setBackupSchedule' })),
    },
  ),
];

const stepTypes = [...restoreStepTypes, 'restoreTies'] as const;
type StepOperation = OperationOf<(typeof stepTypes)[number]>;

function stepIn(body: unknown): StepOperation {
  try {
    return fromJson(JSON.stringify(body)) as StepOperation;
  } catch {
    throw errors.bodyMalformed({ reason: 'its bytes are not in base 64' });
  }
}

/** The body is the operation itself, which the node validates, so the conventions for bodies do not apply. */
const stepRoute: Route = {
  ...defineRoute(
    backup,
    {},
    {
      method: 'POST',
      url: `${base}/restore/steps`,
      role,
      summary: 'Carries out one step of `conclave restore`',
      description:
        'The other fields of a step are records of the replicated state, which the command takes from a backup. They ' +
        'may change between releases. A step may be repeated.',
      answer: operations.restoreAgents.output,
      errors: [
        'clusterNotEmpty',
        'clusterPaused',
        'restoreRefused',
        'agentExists',
        'agentSealed',
        'workUnfinished',
        'agentsTooMany',
        'versionsTooMany',
        'commandInvalid',
      ],
      handle: (_input, api, request) => perform<StepOperation['type']>(api, stepIn(request.body)),
    },
  ),
  body: Type.Object({ type: Type.Enum(stepTypes) }),
};

const checkpointRoute = defineRoute(
  backup,
  {
    agent: described(Id, 'name of the agent'),
    id: described(Id, 'the id under which the agent is restored'),
  },
  {
    method: 'PUT',
    url: `${base}/restore/checkpoints/:name`,
    role,
    summary: 'Sends a piece of the rows of an agent that is being restored',
    description:
      'The body is a record of a backup, and may change between releases. An empty one asks for the progress.',
    path: ['agent'],
    query: ['id'],
    takesBytes: true,
    bodyBytesMax: restoreLimits.pieceBytesMax,
    answer: operations.restoreState.output,
    names: { isStored: 'stored' },
    passesOn: { restoreState: [] },
    errors: ['restoreRefused', 'diskFull'],
    handle: (place, api, { body }) =>
      perform(api, { type: 'restoreState', ...place, piece: (body ?? noBytes) as Uint8Array }),
  },
);

/** `conclave restore` reads and verifies the file itself, and sends its contents to the first three routes. */
export const backupRoutes: readonly Route[] = [
  routeOf(backup, 'restoreStatus'),
  stepRoute,
  checkpointRoute,
  takeRoute,
  ...scheduleRoutes,
];
