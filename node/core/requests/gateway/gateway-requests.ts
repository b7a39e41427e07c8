import type { Serial } from '../../../../consensus/sessions.ts';
import type { Done, OperationOf, Results } from '../../interface/operation.ts';
import type { Decisions } from '../../log/decisions.ts';
import { errors } from '../../model/errors.ts';
import type { UsageRow } from '../../model/gateway/usage-ledger.ts';
import { logVersionFor } from '../../model/settings.ts';
import { secretViews } from '../../state-machine/appliers/gateway-apply.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';
import type { GatewayCommand } from '../../state-machine/gateway-table.ts';
import { refuseInLog } from '../conclusion.ts';
import type { Operator } from '../operator.ts';

type Change = OperationOf<
  'putSecret' | 'deleteSecret' | 'setProvider' | 'deleteProvider' | 'shareSecretKey' | 'reportUsage'
>;

function commandOf(change: Change): GatewayCommand {
  switch (change.type) {
    case 'putSecret':
      return { kind: 'secretPut', secret: change.secret };
    case 'deleteSecret':
      return { kind: 'secretDelete', name: change.name, agentType: change.agentType };
    case 'setProvider':
      return { kind: 'providerSet', provider: change.provider };
    case 'deleteProvider':
      return { kind: 'providerDelete', name: change.name };
    case 'shareSecretKey':
      return { kind: 'secretKeyShare', key: change.key };
    case 'reportUsage':
      return { kind: 'usageReport', batch: { node: change.node, id: change.id, rows: change.rows } };
  }
}

function resultOf({ type }: Change, state: ClusterState) {
  if (type === 'putSecret' || type === 'deleteSecret') return secretViews(state);
  return type === 'setProvider' || type === 'deleteProvider' ? [...state.gateway.providers] : {};
}

export function changeGateway<T extends Change['type']>(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  change: Change,
  by: Serial,
  done: Done<T>,
): void {
  // Such a cluster has nothing to delete, so the request must not shut older programs out.
  if (decisions.state.logVersion < logVersionFor.flows) {
    if (change.type === 'deleteProvider')
      return refuseInLog(decisions, errors.providerUnknown({ name: change.name }), by, done);
    if (change.type === 'deleteSecret')
      return refuseInLog(
        decisions,
        errors.secretUnknown({ name: change.name, type: change.agentType ?? null }),
        by,
        done,
      );
  }
  const reason = operator.raiseLogVersion('flows');
  if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
  decisions.propose({ ...commandOf(change), by }, (result) =>
    done(result.ok ? { ok: true, result: resultOf(change, decisions.state) as Results[T] } : result),
  );
}

export const usageIn = ({ gateway }: ClusterState, { from, agentType }: OperationOf<'usage'>): UsageRow[] =>
  gateway.usage.rows().filter((row) => row.day >= from && (agentType ?? row.agentType) === row.agentType);
