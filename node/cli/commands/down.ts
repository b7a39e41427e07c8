import { openFleet } from '../local-cluster/fleet.ts';
import { othersText } from '../local-cluster/home.ts';
import { claimHome } from '../local-cluster/home-claim.ts';
import { guarded, standardConsole } from '../output/output.ts';
import { type ClusterOptions, fleetOptions } from './up.ts';

/**
 * `conclave down`: removes what `up` made for this cluster: containers or processes, networks, data, secrets, and
 * images that no other container needs. Returns the exit code.
 */
export async function down(options: ClusterOptions = {}, console = standardConsole): Promise<number> {
  return guarded(console, options.json, async () => {
    const { fleet, home } = await openFleet(fleetOptions(options));
    const release = await claimHome(home);
    const notices: string[] = [];
    let removed: string[];
    try {
      removed = await fleet.down({ images: true, onNotice: (text) => notices.push(text) });
    } finally {
      await release();
    }
    if (options.json) console.out.write(`${JSON.stringify({ ok: true, name: fleet.name, removed, notices })}\n`);
    else if (removed.length > 0)
      console.out.write(`Removed, with all data:\n${removed.map((line) => `  ${line}\n`).join('')}`);
    else if (notices.length === 0)
      console.out.write(`There is nothing of cluster "${fleet.name}" to remove.${await othersText(home)}\n`);
    for (const notice of notices) console.err.write(`${notice}\n`);
  });
}
