import { type Context, queuedBytes } from '../../node/core/interface/context.ts';
import { Outbox } from '../../node/core/interface/outbox.ts';
import { pastStates } from '../../node/core/model/inspection.ts';
import { defaultSettings } from '../../node/core/model/settings.ts';
import type { Profile } from '../../node/core/wire/message.ts';

/** What all parts of a node share, at its start. */
export const nodeContext = (changes: Partial<Context> = {}): Context => ({
  self: 'n1',
  boot: 1,
  start: 's',
  profile: {} as Profile,
  settings: defaultSettings,
  out: new Outbox(),
  random: () => 0.5,
  nowMs: 0,
  wallMs: 0,
  queuedBytes: queuedBytes(),
  pastStates: pastStates(),
  ...changes,
});
