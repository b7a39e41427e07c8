import { pastStates } from '../../node/agents/model/inspection.ts';
import { type Context, queuedBytes } from '../../node/kernel/interface/context.ts';
import { Outbox } from '../../node/kernel/interface/outbox.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { Profile } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';

/** What all parts of a node share, at its start. */
export const nodeContext = (changes: Partial<Context> = {}): Context => ({
  self: 'n1',
  boot: 1,
  start: 's',
  profile: {} as Profile,
  settings: defaultSettings,
  modules,
  out: new Outbox(),
  random: () => 0.5,
  nowMs: 0,
  wallMs: 0,
  queuedBytes: queuedBytes(),
  pastStates: pastStates(),
  ...changes,
});
