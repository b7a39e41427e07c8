import { type Static, Type } from 'typebox';
import { movePhases } from '../../features/sites/model/move.ts';
import type { AgentView } from '../../kernel/interface/operation.ts';
import { flag, number, orNull, text } from './fields.ts';

/** The fields of an agent that concern remote sites. An agent that never had to do with a site has none of them. */
export const SiteFields = Type.Partial(
  Type.Object({
    site: Type.Object(
      { name: text(), cut_since_ms: orNull(number(), 'since when its line is cut') },
      { description: "the remote site of the agent; the other fields are as of that site's last account" },
    ),
    site_move: Type.Object(
      {
        id: number(),
        site: text(),
        direction: Type.Enum(['out', 'in'], { description: '`out`: from home to the site' }),
        phase: Type.Enum([...movePhases], { description: 'a move can be cancelled until it is `switching`' }),
        since_ms: number(),
        reason: orNull(text(), 'why the move was aborted, or its end is `unknown`'),
      },
      { description: 'the latest move between home and a site' },
    ),
    sealed: Type.Object(
      { orphaned: flag('the other side is gone: cancel the move to run this copy, or delete it') },
      { description: 'this copy of the agent is stopped for a move between home and a site' },
    ),
  }),
);

export function siteFieldsJson({ site, siteMove: move, sealed }: AgentView): Static<typeof SiteFields> {
  return {
    ...(site && { site: { name: site.name, cut_since_ms: site.cutSinceMs ?? null } }),
    ...(move && {
      site_move: {
        id: move.id,
        site: move.site,
        direction: move.direction,
        phase: move.phase,
        since_ms: move.sinceMs,
        reason: move.reason ?? null,
      },
    }),
    ...(sealed && { sealed: { orphaned: sealed.isOrphaned } }),
  };
}
