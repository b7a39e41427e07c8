/** What a release answered about its cluster right before it was stopped, by path. */
export type Told = Record<string, unknown>;

interface View {
  path: string;
  /** The first log version whose fixture has the view. */
  since: number;
  /** The part of the answer that neither a restart nor the time changes. */
  pick(answer: unknown): unknown;
}

const whole = (answer: unknown): unknown => answer;

/** These fields of each entry of a list in the answer. */
const listed =
  (list: string, ...fields: string[]) =>
  (answer: unknown): unknown =>
    (answer as Record<string, Record<string, unknown>[]>)[list]?.map((entry) => fields.map((field) => entry[field]));

/** The cluster adds the archive of its audit trail by itself. */
const withoutArchive = (types: unknown): unknown => (types as string[][]).filter(([type]) => type !== 'conclave.audit');

export const views: readonly View[] = [
  { path: '/nodes', since: 2, pick: listed('nodes', 'id', 'name', 'voter') },
  { path: '/groups', since: 2, pick: listed('groups', 'group', 'type', 'replicas') },
  { path: '/agents/right-501', since: 2, pick: (answer) => (answer as { type: unknown }).type },
  { path: '/agents/counter-1/state', since: 2, pick: (answer) => (answer as { state: unknown }).state },
  { path: '/tokens', since: 2, pick: whole },
  { path: '/../kv', since: 2, pick: whole },
  { path: '/keys', since: 3, pick: listed('network', 'generation', 'made_ms') },
  { path: '/accounts', since: 3, pick: whole },
  { path: '/audit?kind=invitationCreated', since: 3, pick: listed('entries', 'index', 'text', 'requester') },
  { path: '/timeouts', since: 4, pick: (answer) => (answer as { profile: unknown }).profile },
  { path: '/sites', since: 4, pick: listed('sites', 'site') },
  { path: '/../secrets', since: 5, pick: whole },
  { path: '/../providers', since: 5, pick: whole },
  { path: '/../usage', since: 5, pick: whole },
  { path: '/types/kept', since: 7, pick: listed('versions', 'version') },
  { path: '/types', since: 8, pick: (answer) => withoutArchive(listed('types', 'type')(answer)) },
  { path: '/types/failing', since: 11, pick: listed('versions', 'version') },
];
