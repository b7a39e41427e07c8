import { type Static, Type } from 'typebox';
import { type TimeoutsView, timeoutProfileNames } from '../../kernel/model/settings.ts';
import { number } from '../json/fields.ts';
import { base, perform, type Route, read } from './route.ts';

const TimeoutsBody = Type.Object({ profile: Type.Enum(timeoutProfileNames) }, { additionalProperties: false });

const TimeoutsAnswer = Type.Object(
  {
    profile: Type.Enum(timeoutProfileNames),
    source: Type.Enum(['cluster', 'setting'], { description: "`setting`: the leader's own, as the log has none" }),
    election_min_ms: number('a leader that is silent for this long may be replaced'),
    election_max_ms: number(),
    probe_timeout_ms: number(),
    host_silent_ms: number('a host that does not answer the leader for this long loses its agents'),
    autonomy_after_ms: number('a node that hears no majority for this long becomes autonomous'),
    patience: number(
      'from 1 to 4, or to 16 with more than 8 members: the factor by which a leader that runs late lengthens its election timeouts',
    ),
  },
  { title: 'Timeouts' },
);
export type TimeoutsJson = Static<typeof TimeoutsAnswer>;

const timeoutsJson = (view: TimeoutsView): TimeoutsJson => ({
  profile: view.profile,
  source: view.isInLog ? 'cluster' : 'setting',
  election_min_ms: view.electionMsMin,
  election_max_ms: view.electionMsMax,
  probe_timeout_ms: view.probeTimeoutMs,
  host_silent_ms: view.hostSilentMs,
  autonomy_after_ms: view.autonomyAfterMs,
  patience: view.patience,
});

const url = `${base}/timeouts`;

/** The routes for the timeout profile, which sets how long elections and failure detection wait. */
export const timeoutRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
    summary: 'Returns the timeout profile',
    answer: TimeoutsAnswer,
    handle: async (api, _request, reply) =>
      timeoutsJson(await read(api, { type: 'timeouts', consistency: 'leader' }, reply)),
  },
  {
    method: 'PUT',
    url,
    summary: 'Changes the timeout profile of all nodes',
    description: '`commandInvalid`: a member runs a program without timeout profiles.',
    answer: TimeoutsAnswer,
    body: TimeoutsBody,
    errors: ['commandInvalid'],
    async handle(api, request) {
      const { profile } = request.body as Static<typeof TimeoutsBody>;
      return timeoutsJson(await perform(api, { type: 'setTimeouts', profile }));
    },
  },
];
