import { type Static, Type } from 'typebox';
import { flag, list, number, orNull, text } from '../../../http/json/fields.ts';
import { idPattern, numberPattern } from '../../../http/json/schemas.ts';
import { base, perform, type Route, read } from '../../../http/routes/route.ts';
import type { OperationOf } from '../../../kernel/interface/operation.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { fromJson, noBytes } from '../../../lib/text.ts';
import type { RestoreStatus } from '../operations.ts';

const id = (description: string) => Type.String({ pattern: idPattern, description });
const bytes = (description: string) => Type.String({ pattern: numberPattern, description });

const RestoreAnswer = Type.Object(
  {
    cluster: text(),
    contents: orNull(text(), 'what keeps the cluster from being empty'),
    restore: orNull(
      Type.Object({
        id: text('of the backup'),
        cluster: text('of the backup'),
        taken_ms: number(),
        done: flag('`false`: the restored agents wait for the end'),
        paused: flag('nothing runs until the restore is resumed'),
        abandoned: flag('its agents are being deleted'),
      }),
      'the last restore of a whole cluster',
    ),
    agent: orNull(
      Type.Object({
        created: number('log index of its creation'),
        origin: orNull(text(), 'the id under which it was restored'),
        arriving: flag('it waits for its checkpoint, or for the end of the restore'),
        paused: flag('it was restored by itself, and is not resumed yet'),
      }),
      'the agent that the query names',
    ),
  },
  { title: 'Restore' },
);
export type RestoreJson = Static<typeof RestoreAnswer>;

const restoreJson = ({ cluster, contents, restore, agent }: RestoreStatus): RestoreJson => ({
  cluster,
  contents: contents ?? null,
  restore: restore
    ? {
        id: restore.id,
        cluster: restore.cluster,
        taken_ms: restore.takenMs,
        done: restore.isDone,
        paused: restore.isPaused === true,
        abandoned: restore.isAbandoned === true,
      }
    : null,
  agent: agent
    ? { created: agent.created, origin: agent.origin ?? null, arriving: agent.isArriving, paused: agent.isPaused }
    : null,
});

const StepAnswer = Type.Object({ awaited: list(text(), 'the agents of this step whose checkpoints are due') });
export type StepJson = Static<typeof StepAnswer>;

const PartAnswer = Type.Object({
  next: number('the offset at which to continue; 0 again after a change of the leader'),
  stored: flag("a majority of the agent's holders has the checkpoint"),
});
export type PartJson = Static<typeof PartAnswer>;

const stepTypes = [
  'restoreBegin',
  'restoreRecords',
  'restoreAgents',
  'restoreEnd',
  'restoreAccess',
  'restoreResume',
  'restoreAbandon',
  'restoreTies',
] as const;
type StepOperation = OperationOf<(typeof stepTypes)[number]>;

function stepIn(body: unknown): StepOperation {
  try {
    return fromJson(JSON.stringify(body)) as StepOperation;
  } catch {
    throw errors.bodyMalformed({ reason: 'its bytes are not in base 64' });
  }
}

const url = `${base}/restore`;

/** The routes of `conclave restore`, which reads and verifies the file itself. */
export const restoreRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
    role: 'admin',
    summary: 'Tells whether the cluster is empty, and how far a restore is',
    answer: RestoreAnswer,
    querystring: Type.Object({ agent: Type.Optional(id('name of an agent')) }),
    async handle(api, request, reply) {
      const { agent: name } = request.query as { agent?: string };
      return restoreJson(await read(api, { type: 'restoreStatus', name, consistency: 'linearizable' }, reply));
    },
  },
  {
    method: 'POST',
    url: `${url}/steps`,
    role: 'admin',
    summary: 'Carries out one step of `conclave restore`',
    description:
      'The other fields of a step are records of the replicated state, which the command takes from a backup. They ' +
      'may change between releases. A step may be repeated.',
    body: Type.Object({ type: Type.Enum(stepTypes) }),
    answer: StepAnswer,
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
    async handle(api, request): Promise<StepJson> {
      const result = await perform<StepOperation['type']>(api, stepIn(request.body));
      return { awaited: 'awaited' in result ? result.awaited : [] };
    },
  },
  {
    method: 'PUT',
    url: `${url}/checkpoints/:name`,
    role: 'admin',
    summary: 'Sends a part of the checkpoint of an agent that is being restored',
    description: 'An empty body asks how far the checkpoint is.',
    params: Type.Object({ name: id('name of the agent') }),
    querystring: Type.Object({
      id: id('the id under which the agent is restored'),
      offset: bytes('where this part begins'),
      total: bytes('size of the whole checkpoint'),
    }),
    takesBytes: true,
    answer: PartAnswer,
    errors: ['restoreRefused'],
    async handle(api, request): Promise<PartJson> {
      const { name: agent } = request.params as { name: string };
      const query = request.query as { id: string; offset: string; total: string };
      const place = { id: query.id, offset: Number(query.offset), total: Number(query.total) };
      const part = (request.body ?? noBytes) as Uint8Array;
      const { next, isStored } = await perform(api, { type: 'restoreState', agent, ...place, bytes: part });
      return { next, stored: isStored };
    },
  },
];
