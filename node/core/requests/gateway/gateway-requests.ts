import type { Serial } from '../../../../consensus/sessions.ts';
import type { Done, OperationOf, Results } from '../../interface/operation.ts';
import type { Decisions } from '../../log/decisions.ts';
import { errors } from '../../model/errors.ts';
import { defaultProvider, type Provider } from '../../model/gateway/provider.ts';
import { deleteCommand } from '../../model/gateway/secret.ts';
import type { UsageRow } from '../../model/gateway/usage-ledger.ts';
import { secretViews } from '../../state-machine/appliers/gateway-apply.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';
import type { GatewayCommand } from '../../state-machine/gateway-table.ts';
import { refuseInLog } from '../conclusion.ts';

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

const hasDefaultSecret = ({ secret }: Provider): boolean => secret === defaultProvider.secret;

/**
 * Once no provider has the default provider's secret, its value goes to OpenAI. So the last provider that has it for another
 * address must keep it. Commands on their way to the log may be applied or refused, and the worse case counts.
 */
function whyKeyWouldLeak(decisions: Decisions, change: Change): string | undefined {
  if (change.type !== 'deleteProvider' && (change.type !== 'setProvider' || hasDefaultSecret(change.provider)))
    return undefined;
  const name = change.type === 'setProvider' ? change.provider.name : change.name;
  const { providers, secrets } = decisions.state.gateway;
  const drafts = [...decisions.proposedDrafts()];
  const set = drafts.flatMap((draft) => (draft.kind === 'providerSet' ? [draft.provider] : []));
  const put = drafts.flatMap((draft) => (draft.kind === 'secretPut' ? [draft.secret] : []));
  const deleted = drafts.flatMap((draft) => (draft.kind === 'providerDelete' ? [draft.name] : []));
  const changing = new Set([name, ...deleted, ...set.map((provider) => provider.name)]);
  if (providers.some((other) => hasDefaultSecret(other) && !changing.has(other.name))) return undefined;
  const owner = [...providers, ...set].find(
    (provider) => provider.name === name && hasDefaultSecret(provider) && provider.url !== defaultProvider.url,
  );
  const secret = [...secrets, ...put].find((one) => one.name === defaultProvider.secret);
  if (owner === undefined || secret === undefined) return undefined;
  return (
    `the secret ${secret.name} is the key for ${owner.url}, and would go to ${defaultProvider.url} without the ` +
    `provider "${name}". Run "${deleteCommand(secret)}" first`
  );
}

export function changeGateway<T extends Change['type']>(
  { decisions }: { decisions: Decisions },
  change: Change,
  by: Serial,
  done: Done<T>,
): void {
  const reason = whyKeyWouldLeak(decisions, change);
  if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
  decisions.propose({ ...commandOf(change), by }, (result) =>
    done(result.ok ? { ok: true, result: resultOf(change, decisions.state) as Results[T] } : result),
  );
}

export const usageIn = ({ gateway }: ClusterState, { from, agentType }: OperationOf<'usage'>): UsageRow[] =>
  gateway.usage.rows().filter((row) => row.day >= from && (agentType ?? row.agentType) === row.agentType);
