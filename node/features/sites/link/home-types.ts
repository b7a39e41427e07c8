import { hasCode } from '../../../agents/model/agent-type.ts';
import { codeIn, mayLackRoom, needsRoom } from '../../../agents/placement/deployment.ts';
import { whyNotGroup } from '../../../agents/registry/group-apply.ts';
import type { TypeRoom } from '../../../agents/registry/type-version.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import { refuse } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import { applyOrder } from '../log/order-apply.ts';
import { homeOf } from '../state.ts';

type IntentDraft = Extract<Draft, { kind: 'homeIntent' }>;

/**
 * Whether an intent is left for the next receipt. Whether a new type needs room, which type may go and whether the order
 * is allowed all depend on the outcomes of the intents before it.
 */
export function waitsForEarlierIntents(log: Decisions, draft: IntentDraft): boolean {
  const type = codeIn(draft)?.type;
  return type !== undefined && log.countProposed('homeIntent') > 0 && mayLackRoom(log, [type]);
}

/** At the limit of types, a new one of home replaces an unused one of home, and never one of the owner. */
export function makeRoomForType(log: Decisions, draft: IntentDraft): void {
  const type = codeIn(draft)?.type;
  if (type === undefined) return;
  const room: TypeRoom = { wanted: [type], isOfHome: true };
  if (!needsRoom(log, room) || !lacksOnlyRoom(log.state, draft)) return;
  log.propose({ kind: 'typesForget', ...room });
}

/** Whether the order passes all checks of the site, apart from the limit of types. State unchanged. */
function lacksOnlyRoom(state: ClusterState, { intent: { order }, refusal, builtin }: IntentDraft): boolean {
  const home = homeOf(state).record;
  if (home === undefined || refusal !== undefined) return false;
  if (order.kind === 'deploy' && !hasCode(order) && builtin === undefined) return false;
  if (order.kind === 'deploy' && whyNotGroup(state, order) !== undefined) return false;
  // A dry run: an order whose commands are refused changes nothing. The limit is the last check before those commands.
  const atLimit = 'the site has reached its limit of agent types';
  return applyOrder(order, { state, home, builtin, run: () => refuse(atLimit) }) === atLimit;
}
