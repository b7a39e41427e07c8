import { resultsRangeIn } from '../../../node/features/backup/cut/checkpoint-bytes.ts';
import type { Cut } from '../../../node/features/backup/cut/cut.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Checkpoint } from '../../../node/kernel/wire/messages.ts';
import { joined } from '../../../node/lib/bytes.ts';
import type { World } from '../../world/world.ts';

/** All that a backup file would have. */
export interface TakenBackup {
  cut: Cut;
  /** By agent, each with its whole state. */
  checkpoints: Map<string, Checkpoint>;
}

/** `error` is the code and message of the refusal, or `lost` if the entry node ended. */
export type Taken = { ok: true; backup: TakenBackup } | { ok: false; error: string };

/** Takes a backup through a node as its HTTP API does, one piece after the other. */
export function takeBackup(world: World, entry: NodeId, done: (taken: Taken) => void, partial = false): void {
  let backup: string | undefined;
  const end = (taken: Taken): void => {
    if (backup !== undefined) world.request(entry, { type: 'backupEnd', backup });
    done(taken);
  };
  const ask = <O extends Operation>(operation: O, then: (result: Results[O['type']]) => void): void =>
    void world.request(entry, operation, (asked) => {
      const outcome = asked.outcome as Outcome<O['type']> | undefined;
      // The next request is an event of its own, as it is for a real client.
      world.timeline.after(0, () => {
        if (outcome?.ok) then(outcome.result);
        else end({ ok: false, error: outcome ? `${outcome.error.code}: ${outcome.error.message}` : 'lost' });
      });
    });

  ask({ type: 'backupBegin', partial, hasLinkKeys: true, ttlMs: 20_000 }, (cut) => {
    backup = cut.backup;
    const checkpoints = new Map<string, Checkpoint>();
    const read = (before: Uint8Array): void => {
      const step = cut.agents[checkpoints.size];
      if (step === undefined) return end({ ok: true, backup: { cut, checkpoints } });
      const { node, name: agent, stateBytes } = step;
      ask({ type: 'backupPiece', node, backup: cut.backup, agent, offset: before.byteLength }, (piece) => {
        const bytes = joined([before, piece]);
        const { from, to } = resultsRangeIn(bytes);
        if (bytes.byteLength < to + stateBytes) return read(bytes);
        checkpoints.set(agent, { ...Checkpoint.decode(bytes.subarray(from, to)), state: bytes.slice(to) });
        read(new Uint8Array(0));
      });
    };
    read(new Uint8Array(0));
  });
}
