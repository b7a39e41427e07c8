import { bytesText, tableOf } from '../../../cli/output/output.ts';
import { printable, printableJson } from '../../../cli/output/terminal-text.ts';
import type { RegistrantAnswer } from '../http.ts';

/** Resources or a load in one line. */
export function amountsText(amounts: Readonly<Record<string, number>>): string {
  const textOf = ([name, amount]: [string, number]): string => {
    if (name === 'cpu_count') return `${amount} CPU`;
    return name === 'memory_limit' ? bytesText(amount) : `${name}=${amount}`;
  };
  return Object.entries(amounts).map(textOf).join(', ');
}

/** The reasons stand below the table, since each is a whole sentence with an address. */
export function containersTable(containers: readonly RegistrantAnswer[]): string {
  if (containers.length === 0) return 'No container is registered. "conclave api registrants" says how one does that.';
  const rows = containers.map(({ id, state, url, capabilities, resources, score, agents }) =>
    [id, state, url, capabilities.join(', '), amountsText(resources), `${score ?? ''}`, `${agents.length}`].map(
      printable,
    ),
  );
  const table = tableOf(['CONTAINER', 'STATE', 'ADDRESS', 'CAPABILITIES', 'RESOURCES', 'SCORE', 'AGENTS'], rows);
  const reasons = containers.flatMap(({ id, state, reason }) =>
    reason === null ? [] : [printable(`${id} is ${state}: ${reason}`)],
  );
  return [table, ...reasons].join('\n');
}

export function containerText(container: RegistrantAnswer): string {
  const { id, state, reason, source, owner, heartbeat_age_ms: ageMs, metadata } = container;
  const heartbeat = ageMs === null ? '' : `, last heartbeat ${(ageMs / 1_000).toFixed(1)} s ago`;
  const fields = {
    name: container.name,
    address: `${container.url} (protocol ${container.protocol})`,
    source: source === 'registered' ? `registered with the token "${owner}"` : source,
    'reached by': container.via.join(', '),
    lease: `${container.lease_ms / 1_000} s${heartbeat}`,
    capabilities: container.capabilities.join(', '),
    resources: amountsText(container.resources),
    score: `${container.score ?? ''}`,
    load: amountsText(container.load ?? {}),
    agents: container.agents.join(', '),
    metadata: Object.keys(metadata).length === 0 ? '' : printableJson(metadata),
  };
  const lines = Object.entries(fields).map(([title, value]) => `  ${title.padEnd(14)}${value || '-'}`);
  return [`${id} is ${state}${reason === null ? '' : `: ${reason}`}`, ...lines].map(printable).join('\n');
}
