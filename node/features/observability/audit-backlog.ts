import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Operation, OperationType } from '../../kernel/interface/operation.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { archiveName } from './audit-archive.ts';
import type { AuditTrail } from './audit-trail.ts';

/** The share of `auditBacklogMax` at which operators are told. */
const warnedShare = 0.2;

/**
 * The changes that pass a full backlog: those that can give the archive its nodes, its replicas or capacity back, those
 * that give or withdraw an operator's access, and the steps of a restore.
 */
const repairs: ReadonlySet<OperationType> = new Set<OperationType>([
  ...([
    'drain',
    'undrain',
    'lead',
    'setTimeouts',
    'removeNode',
    'invite',
    'withdrawInvitation',
    'redeemInvitation',
  ] as const),
  ...(['migrate', 'cancelMigration', 'applyPlan', 'recoverAgent', 'delete', 'deleteGroup', 'kvDelete'] as const),
  ...(['listToken', 'revokeToken', 'setAccountPassword', 'removeAccount', 'rotateKey', 'retireKeys'] as const),
  ...(['restoreBegin', 'restoreRecords', 'restoreAgents', 'restoreTies', 'restoreEnd', 'restoreAccess'] as const),
  ...(['restoreResume', 'restoreAbandon'] as const),
]);

/** Bounds the changes that wait in the state of every node while the archive takes none. It drops none, and refuses new ones. */
export class AuditBacklog {
  readonly #context: Context;
  readonly #trail: AuditTrail;
  /** The size that this node has reported last, until the archive has caught up. */
  #reportedSize = 0;

  constructor(context: Context, trail: AuditTrail) {
    this.#context = context;
    this.#trail = trail;
  }

  /** The refusal of a user's operation; undefined if it may go on. */
  refusalOf(operation: Operation): ConclaveError | undefined {
    const { settings, modules } = this.#context;
    if (this.#trail.size < settings.auditBacklogMax || repairs.has(operation.type)) return undefined;
    const { kind, isNotice } = modules.declarationOf(operation);
    if (kind !== 'command' || isNotice) return undefined;
    const what = `changes that wait for the audit archive, which is behind (see "conclave agent ${archiveName}")`;
    return errors.backlogFull({ what, max: settings.auditBacklogMax });
  }

  /** On the leader: reports once when the backlog is large, and once when it is full. */
  watch(): void {
    const { size } = this.#trail;
    const { auditBufferMax, auditBacklogMax: max } = this.#context.settings;
    if (size <= auditBufferMax) return void (this.#reportedSize = 0);
    if (![max * warnedShare, max].some((level) => this.#reportedSize < level && level <= size)) return;
    this.#reportedSize = size;
    const refused = size < max ? `at ${max}, further changes will be refused` : 'further changes are refused';
    const text = `${size} changes wait for the agent ${archiveName}; ${refused}`;
    reportLocally(this.#context, 'auditBehind', text, { agent: archiveName, size, max });
  }
}
