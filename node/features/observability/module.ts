import { type Static, type TObject, Type } from 'typebox';
import { hasRecoveryQuorum } from '../../agents/registry/recovery.ts';
import { errors } from '../../kernel/model/errors.ts';
import { reportedEvent } from '../../kernel/model/event-codes.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { refuseInLog } from '../../kernel/rpc/conclusion.ts';
import { between, mapOf, optional, textUpTo, typed, where, whole } from '../../kernel/schema.ts';
import { accepted, refuse, unreported } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { trimEarlierTrail } from '../../migrations/audit-trail.ts';
import { archiveName } from './audit-archive.ts';
import { type ArchivedCommand, AuditArchiver } from './audit-archiver.ts';
import { AuditBacklog } from './audit-backlog.ts';
import { AuditTrail, type RecentPage, trailOf } from './audit-trail.ts';
import { numbersMax, ReportedEvents } from './reported-events.ts';

const auditPageMax = 1_000;
/** `ReportedEvents` sends at most `limits.eventDetailsMax` characters, and the names of other subjects beside them. */
const detailsLengthMax = 16_384;

const word = optional(textUpTo(256));

/** An event that one node saw `count` times since it last reported it. */
const reportFields = {
  event: textUpTo(64),
  text: textUpTo(2 * limits.reasonLengthMax),
  details: where(
    mapOf(Type.Unknown()),
    (details) => JSON.stringify(details).length <= detailsLengthMax,
    `at most ${detailsLengthMax} characters`,
  ),
  /** The first and the last occurrence, by the wall clock of that node. */
  firstMs: whole(),
  lastMs: whole(),
  count: whole(),
  /** That node's start, and the numbers of the local reports that this one replaces there. */
  start: textUpTo(64),
  numbers: Type.Immutable(Type.Array(whole(), { maxItems: numbersMax })),
};

const declared = {
  name: 'observability',
  title: 'Events',
  state: () => new AuditTrail(),
  events: {
    auditBehind: reportedEvent(
      'error',
      'the audit archive is behind, and changes will be refused: see `conclave agent conclave.audit`',
    ),
  },
  operations: {
    /** The changes that are still in the replicated state. A query of the archive finds the others. */
    audit: defineOperation({
      kind: 'query',
      runsOn: 'self',
      input: {
        filter: Type.Object({
          token: word,
          address: word,
          requestId: word,
          kind: word,
          text: word,
          sinceMs: optional(whole()),
          before: optional(whole()),
        }),
        limit: between(1, auditPageMax),
      },
      output: typed<RecentPage>(),
    }),
    /** Between nodes: writes an event that one node saw into the log, so that all nodes report it. */
    reportEvent: defineOperation({ kind: 'command', input: reportFields, output: typed<{ event: string }>() }),
  },
};

type EventCommand = { kind: 'eventReported' } & Static<TObject<typeof reportFields>>;

/** An archive that was restored by itself has changes of which this log knows nothing. They are older than the agent. */
function withArchive({ agents }: ClusterState, page: RecentPage): RecentPage {
  const archive = agents.get(archiveName);
  return archive?.origin === undefined
    ? page
    : { ...page, archivedThrough: Math.max(page.archivedThrough, archive.created) };
}

/** Keeps the audit trail, and brings the events of single nodes to all others. */
export const observability: Module<typeof declared, EventCommand | ArchivedCommand> = {
  ...declared,
  systemType: {
    name: archiveName,
    owns: (name) => name === archiveName,
    whyReserved: `"${archiveName}" keeps the cluster's audit trail, and the nodes manage it`,
    whyPinned: "it keeps this cluster's audit trail",
    isStorage: true,
    isBeyondLimit: true,
  },
  nodeCode: {},
  bookkeeping: ['auditArchived'],

  apply: {
    auditArchived(trail, { ids }) {
      trail.onArchived(ids);
      return unreported;
    },
    eventReported(_trail, { event, text, details, firstMs, lastMs, count, start, numbers, by }, _index, cluster) {
      if (!cluster.modules.isReported(event)) return refuse(`"${event}" is no event that a node reports`);
      const seenBy = cluster.members.bySession().get(by?.session ?? '')?.profile.name ?? '';
      const repeated = count > 1 ? { count, firstMs, lastMs } : {};
      return { ...accepted(event, text, { ...details, ...repeated, seenBy }), seen: { atMs: lastMs, start, numbers } };
    },
  },

  afterApply(cluster, _command, { kind, details }) {
    if (kind === 'agentDeleted' && details.agent === archiveName) trailOf(cluster).onArchiveLost();
  },

  onAudited(trail, change, cluster) {
    trail.add(change);
    trimEarlierTrail(cluster, trail, change.kind);
  },

  start({ state: trail, context, log, ask }) {
    const reported = new ReportedEvents(context, ask, log.state.modules);
    const archiver = new AuditArchiver({ state: trail, context, log, ask });
    const backlog = new AuditBacklog(context, trail);
    return {
      handle: {
        audit: ({ filter, limit }) => withArchive(log.state, trail.page(filter, limit)),
        reportEvent: ({ event, text, details, firstMs, lastMs, count, start, numbers }, { propose }) =>
          propose({ kind: 'eventReported', event, text, details, firstMs, lastMs, count, start, numbers }, () => ({
            event,
          })),
      },
      admit: (operation) => backlog.refusalOf(operation),
      onReport: (report) => reported.add(report),
      createOnUse: (agent, operation) => archiver.create(agent, operation),
      intercept: {
        // Only an archive whose replicas are mostly gone may make way for a new one.
        delete({ agent }, by, done) {
          const archive = agent === archiveName ? log.state.agents.get(agent) : undefined;
          if (archive === undefined || !hasRecoveryQuorum(archive, (node) => log.state.isAlive(node))) return false;
          const reason = `agent: "${agent}" keeps the audit trail, and can be deleted only while it is stuck`;
          refuseInLog(log, errors.bodyMalformed({ reason }), by, done);
          return true;
        },
      },
      tick() {
        reported.tick(log.leader !== '' && log.state.sessionOf(context.self, context.start) !== undefined);
        archiver.look();
        if (log.mayLead()) backlog.watch();
      },
    };
  },
};
