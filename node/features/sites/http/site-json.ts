import { type Static, Type } from 'typebox';
import { amountsIn, amountsJson } from '../../../http/json/constraints-json.ts';
import type { JsonOf } from '../../../http/json/route-types.ts';
import { type Parted, ShownAllowance, type ShownDirective, type ShownHome, type ShownSite } from '../answers.ts';
import type { Allowance, HomeView, SiteView } from '../model.ts';

export type AllowanceAnswer = JsonOf<typeof ShownAllowance>;
export type AllowBody = Partial<AllowanceAnswer>;
export type HomeAnswer = JsonOf<typeof ShownHome>;
/** Whether a site is in contact with its home. */
export type HomeLineAnswer = Pick<HomeAnswer, 'site' | 'cluster' | 'state' | 'since_ms'>;
export type DirectiveAnswer = JsonOf<typeof ShownDirective>;
export type SiteAnswer = JsonOf<typeof ShownSite>;
export type PartedAnswer = JsonOf<typeof Parted>;

/** The fields of an allowance that are to change. */
export const AllowanceBody = Type.Partial(Type.Object(ShownAllowance.properties));

/** Throws `bodyMalformed`. */
export const allowanceIn = (given: Static<typeof AllowanceBody>): Partial<Allowance> => ({
  ...given,
  ...(given.types && { types: [...new Set(given.types)] }),
  ...(given.runtimes && { runtimes: [...new Set(given.runtimes)] }),
  ...(given.resources && { resources: amountsIn(given.resources) }),
});

const showAllowance = (allow: Allowance): Static<typeof ShownAllowance> => ({
  ...allow,
  resources: amountsJson(allow.resources),
});

export const showHome = (view: HomeView): Static<typeof ShownHome> => ({
  ...view,
  allow: showAllowance(view.allow),
  intents: view.cursor,
});

export function showSite({ name, status, ...view }: SiteView): Static<typeof ShownSite> {
  const { state, expiresMs } = view;
  const { nodes = [], agents = [], groups = [], allow = undefined } = status ?? {};
  const isCurrent = state === 'connected';
  return {
    ...view,
    site: name,
    sinceMs: state === 'expired' ? expiresMs : view.sinceMs,
    expiresMs: state === 'invited' || state === 'expired' ? expiresMs : undefined,
    nodes: nodes.map(({ name: node, isAlive }) => ({ name: node, alive: isCurrent ? isAlive : undefined })),
    agents: agents.map((agent) => ({ ...agent, status: isCurrent ? agent.status : 'unknown' })),
    groups,
    allow: allow && showAllowance(allow),
    intentsPending: view.pending,
  };
}
