import type { Serial } from '../../../../consensus/sessions.ts';
import type { Done, OperationOf, Outcome } from '../../interface/operation.ts';
import { errors, refusal } from '../../model/errors.ts';
import { allowanceDefault, changedAllowance } from '../../model/sites/allowance.ts';
import type { HomeCommand } from '../../model/sites/home.ts';
import { afterEffect, refuseInLog } from '../conclusion.ts';
import { homeLine } from './home-line.ts';
import { type SiteParts } from './site-requests.ts';

export function readHome({ decisions, sites }: SiteParts): Outcome<'home'> {
  const { record, agents, lastEvent, eventsFrom } = decisions.state.home;
  const line = homeLine(decisions);
  if (record === undefined || line === undefined) return refusal(errors.homeUnknown({}));
  const { siteId, addresses, allow, cursor } = record;
  const eventsWaiting = lastEvent + 1 - eventsFrom;
  const { lastError } = sites.home;
  return {
    ok: true,
    result: { ...line, siteId, addresses, allow, cursor, agents: [...agents], eventsWaiting, lastError },
  };
}

export function joinHome(at: SiteParts, operation: OperationOf<'homeJoin'>, by: Serial, done: Done<'homeJoin'>): void {
  const { home } = operation;
  if (home.cluster === at.context.out.cluster)
    return refuseInLog(
      at.decisions,
      errors.commandInvalid({ reason: 'a cluster cannot be a site of itself' }),
      by,
      done,
    );
  const allow = changedAllowance(allowanceDefault, operation.allow ?? {});
  at.decisions.propose({ kind: 'homeJoin', home, allow, by }, (result) =>
    done(result.ok ? afterEffect(readHome(at)) : result),
  );
}

export function changeHome(
  at: SiteParts,
  operation: OperationOf<'homeAllow' | 'homeAddresses'>,
  by: Serial,
  done: Done<'home'>,
): void {
  const command: HomeCommand =
    operation.type === 'homeAllow'
      ? { kind: 'homeAllow', allow: operation.allow }
      : {
          kind: 'homeAddresses',
          addresses: operation.addresses,
          credentials: operation.credentials,
          ...(operation.siteId !== undefined && { siteId: operation.siteId }),
        };
  at.decisions.propose({ ...command, by }, (result) => done(result.ok ? afterEffect(readHome(at)) : result));
}

export function leaveHome(at: SiteParts, _: OperationOf<'homeLeave'>, by: Serial, done: Done<'homeLeave'>): void {
  const { record, agents } = at.decisions.state.home;
  const left = { site: record?.site ?? '', agents: [...agents] };
  at.decisions.propose({ kind: 'homeLeave', by }, (result) => done(result.ok ? { ok: true, result: left } : result));
}
