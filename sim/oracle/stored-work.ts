import { decodeMailbox } from '../../node/agents/model/mailbox.ts';
import { readHolders, stateOnDisk } from '../../node/agents/replication/restored.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Settings } from '../../node/kernel/model/settings.ts';
import type { World } from '../world/world.ts';
import { journalOf } from './journal-of.ts';
import type { Ledger } from './ledger.ts';

/**
 * The unfinished work in an agent's newest state on the disks of its active holders, in words; undefined if it has none.
 * A holder that has lost writes may show work that is done, so any such holder leaves the question open.
 */
export function storedWorkOf(world: World, ledger: Ledger, settings: Settings, agent: string): string | undefined {
  const { type, active } = ledger.agents.get(agent) ?? {};
  const holders = active?.holders ?? [];
  if (holders.some((node) => !world.nodes.includes(node) || world.host(node).disk.isOlder)) return undefined;
  const copies = holders.flatMap((node) => {
    const { disk } = world.host(node);
    const own = disk.keys('').filter((key) => key === keys.holder(agent) || key.split('/')[1] === agent);
    return readHolders(new Map(own.map((key) => [key, disk.read(key) as Uint8Array]))).get(agent) ?? [];
  });
  const [newest] = copies.sort((a, b) => b.record.epoch - a.record.epoch || b.record.sequence - a.record.sequence);
  if (newest === undefined || 2 * copies.length <= holders.length || newest.record.epoch < (active?.epoch ?? 0))
    return undefined;
  const bytes = stateOnDisk(agent, settings, newest).state;
  const state = bytes.slice(0, bytes.length);
  const { length, mailbox } = decodeMailbox(state);
  if (mailbox.letters.length > 0) return `the undelivered message ${mailbox.letters[0]?.id}`;
  const runs = type === 'flow' ? [...journalOf(agent, state.subarray(0, length)).runs.values()] : [];
  const unfinished = runs.find(({ end }) => end === undefined);
  return unfinished && `the unfinished run ${unfinished.id}`;
}
