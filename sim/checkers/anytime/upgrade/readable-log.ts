import { entryKinds } from '../../../../consensus/entry.ts';
import type { EffectOf, Write } from '../../../../node/core/interface/effect.ts';
import type { Operation } from '../../../../node/core/interface/operation.ts';
import { logVersion } from '../../../../node/core/model/settings.ts';
import { decodeCommand } from '../../../../node/core/state-machine/command.ts';
import type { Message, NodeId } from '../../../../node/core/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { LedgerMember } from '../../../oracle/ledger.ts';
import { logWritesIn } from '../../../oracle/written.ts';

/**
 * The commands that may be in a log of each released version; all others need the newest one. The first release refuses the
 * last four of version 1, and loses only events by that.
 */
const releasedCommands = [
  `agentActive agentCrashLooping agentDelete agentGone agentHealed agentPending agentPlace agentRecover agentTopics
   agentsClose agentsReopen agentsCreate agentsSeat branchEnd branchFound clusterRecovered drainBegin drainDone drainOverdue drainUndo forkDelete
   groupAdopt groupDelete groupScale groupSet kvDelete kvPut memberDead memberJoin memberLeft membersForget migrationBegin
   migrationCancel migrationFail migrationPrepared planApply rebalanceOrder rolloutBegin rolloutEnd rolloutLeave
   rolloutSettled rolloutTurn outcome skip voterNote eventReported leaderRequested nodeEnded logVersionRaise`,
  'tokenList tokenRevoke webhookLossReport webhookProgress webhookSet',
  `accountAdd accountPassword accountRemove invitationCreate invitationRedeem invitationWithdraw keysConfirm keysRetire
   memberRemove networkKeyOrder networkKeyReplace signingKeyAdd joinKeySet registrantAdd registrantExpire registrantForget
   registrantNetworks registrantReach registrantRemove registrantReturn`,
  `agentArrive agentUnseal agentsRestore backupRecord backupSchedule homeAcknowledged homeAddresses homeAllow homeIntent
   homeJoin homeLeave homeLine homeRemoved indexRaise intentAccept intentSettle intentsRenumber restoreBegin restoreEnd
   restoreAbandon restoreAccess restoreForget restoreResume
   restoreRecords restoreTies siteCut siteEvent siteEventsLost siteInvite siteLeft siteLink siteMoveAbort siteMoveBegin
   siteMoveCommit siteMoveCopy siteMoveEnd siteMoveSeal siteRedeem siteRemove siteStatus timeoutsSet`,
  'providerDelete providerSet runNote secretDelete secretKeyShare secretPut shareLend usageReport',
  'membersJoin',
  '',
  'typesForget',
];
const versionOf = new Map(releasedCommands.flatMap((kinds, at) => kinds.split(/\s+/).map((kind) => [kind, at + 1])));

/**
 * A new format is written only when all members can read it: no disk gets a command before an entry has raised the log to
 * its version, and the version rises only while every member's program knows it. A node that is being removed does not count.
 */
export class ReadableLog implements Checker {
  readonly name = 'anytime-readable-log';
  readonly #members: ReadonlyMap<NodeId, LedgerMember>;
  /** The log version that each start of a node named when it greeted another node, by `node/boot`. */
  readonly #known = new Map<string, number>();
  /** The lowest index at which any disk has an entry that raises the log to each version. */
  readonly #raisedAt = new Map<number, number>();
  readonly #leaving = new Set<NodeId>();
  #index = 0;

  constructor(members: ReadonlyMap<NodeId, LedgerMember>) {
    this.#members = members;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'removeNode') this.#leaving.add(operation.node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'hello') return;
    const start = `${node}/${message.body.boot}`;
    // After an older copy of a disk was restored, two starts have one number.
    this.#known.set(start, Math.max(message.body.profile?.logVersion ?? 1, this.#known.get(start) ?? 1));
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type !== 'entry') continue;
      const { index, kind, data } = write.entry;
      if (kind !== entryKinds.command) continue;
      const command = decodeCommand(data);
      if (command.kind === 'logVersionRaise')
        this.#raisedAt.set(command.version, Math.min(index, this.#raisedAt.get(command.version) ?? index));
      const needed = versionOf.get(command.kind) ?? logVersion;
      if (needed === 1 || this.#raisedAt.entries().some(([version, at]) => version >= needed && at < index)) continue;
      throw new Violation(
        this.name,
        `${node} stores ${command.kind} at ${index}, before the log has version ${needed}`,
      );
    }
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'logVersionRaised' || index <= this.#index) return;
    this.#index = index;
    const version = Number(details['version']);
    for (const [node, { boot, membership }] of this.#members) {
      const known = this.#known.get(`${node}/${boot}`) ?? version;
      if (known >= version || membership === 'left' || this.#leaving.has(node)) continue;
      throw new Violation(
        this.name,
        `entry ${index} raises the log to version ${version}, and ${node} knows only ${known}`,
      );
    }
  }
}
