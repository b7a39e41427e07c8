import { type Static, Type } from 'typebox';
import type { HomeLine } from '../../features/sites/model.ts';
import { number, orNull, text } from './fields.ts';

/** Whether a site is in contact with its home. */
export const HomeLineAnswer = Type.Object({
  site: text('name of this cluster at its home'),
  cluster: text("home's cluster"),
  state: Type.Enum(['connected', 'autonomous']),
  since_ms: orNull(number(), 'null while this node hears no leader'),
});
export type HomeLineAnswer = Static<typeof HomeLineAnswer>;

export const homeLineJson = ({ site, cluster, state, sinceMs }: HomeLine): HomeLineAnswer => ({
  site,
  cluster,
  state,
  since_ms: sinceMs ?? null,
});
