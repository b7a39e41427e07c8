import { type Static, type TObject, Type } from 'typebox';
import { limits } from '../../kernel/model/settings.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { between, mapOf, optional, textUpTo, typed, where, whole } from '../../kernel/schema.ts';
import { accepted, refuse } from '../../kernel/state/applied.ts';
import { type AuditPage, AuditTrail } from './audit-trail.ts';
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
  operations: {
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
      output: typed<AuditPage>(),
    }),
    /** Between nodes: writes an event that one node saw into the log, so that all nodes report it. */
    reportEvent: defineOperation({ kind: 'command', input: reportFields, output: typed<{ event: string }>() }),
  },
};

type EventCommand = { kind: 'eventReported' } & Static<TObject<typeof reportFields>>;

/** Keeps the audit trail, and brings the events of single nodes to all others. */
export const observability: Module<typeof declared, EventCommand> = {
  ...declared,

  apply: {
    eventReported(_trail, { event, text, details, firstMs, lastMs, count, start, numbers, by }, _index, cluster) {
      if (!cluster.modules.isReported(event)) return refuse(`"${event}" is no event that a node reports`);
      const seenBy = cluster.members.bySession().get(by?.session ?? '')?.profile.name ?? '';
      const repeated = count > 1 ? { count, firstMs, lastMs } : {};
      return { ...accepted(event, text, { ...details, ...repeated, seenBy }), seen: { atMs: lastMs, start, numbers } };
    },
  },

  onAudited: (trail, change, { auditEntriesMax }) => trail.add(change, auditEntriesMax),

  start({ state: trail, context, log, ask }) {
    const reported = new ReportedEvents(context, ask, log.state.modules);
    return {
      handle: {
        audit: ({ filter, limit }) => trail.page(filter, limit),
        reportEvent: ({ event, text, details, firstMs, lastMs, count, start, numbers }, { propose }) =>
          propose({ kind: 'eventReported', event, text, details, firstMs, lastMs, count, start, numbers }, () => ({
            event,
          })),
      },
      onReport: (report) => reported.add(report),
      tick: () => reported.tick(log.leader !== '' && log.state.sessionOf(context.self, context.start) !== undefined),
    };
  },
};
