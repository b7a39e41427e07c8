import { expect, test } from 'vitest';
import { spaces } from '../../../../node/agents/model/row-spaces.ts';
import { restoreLimits } from '../../../../node/features/backup/limits.ts';
import { siteLimits } from '../../../../node/features/sites/limits.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { piecesOf } from '../../../../node/lib/rows/piece.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { rowsWith } from '../../../../sim/workloads/backup/saved-agent.ts';
import { Roaming } from './roaming.ts';

test('the largest piece of rows fits into a frame, a call, and an answer between nodes', () => {
  const bytes = (restoreLimits.pieceBytesMax * 4) / 3 + 64 * 1024;
  expect(bytes).toBeLessThan(Math.min(siteLimits.frameBytesMax, siteLimits.callBytesMax, limits.answerBytesMax));
});

test('an agent with a row of the largest payload moves to a site', () => {
  const roaming = new Roaming('large-row', { nodes: 1 });
  const { home } = roaming;
  const [agent, id, step] = ['large', 'backup', { epoch: 1, sequence: 1 }];
  const rows = rowsWith(toBytes('{"counts":{},"total":7}'));
  rows.put(`${spaces.own}large`, new Uint8Array(limits.wrappedPayloadBytesMax));
  const agents = [{ name: agent, strategy: 'least_loaded', capabilities: [], holders: 1, step, formerly: [] }];
  home.result({ type: 'restoreAgents', id, above: 1, code: { type: 'roamer', version: 1, source: 'roamer' }, agents });
  for (const piece of piecesOf(rows, 1e6)) home.result({ type: 'restoreState', agent, id, piece });
  roaming.sites.poll(() => home.result({ type: 'restoreState', agent, id, piece: new Uint8Array() }).isStored);
  const { created } = home.result({ type: 'restoreStatus', name: agent, consistency: 'linearizable' }).agent ?? {};
  home.result({ type: 'restoreResume', id, name: agent, created });
  expect(roaming.state(agent).total).toBe(7);
  expect(roaming.move('eu-1', agent)).toBe('ok');
  expect(roaming.state(agent, roaming.site).total).toBe(7);
});
