import { namePattern } from '../agents/model/constraints.ts';
import { ownResources } from '../host/control-groups.ts';
import { idPattern } from '../kernel/interface/checks.ts';
import type { Profile } from '../kernel/wire/message.ts';
import { labelPattern } from '../lib/name-text.ts';
import { EnvironmentError, quoted } from './environment-error.ts';

type Offer = NonNullable<Profile['offer']>;

const perCore = 1_000;
const bytesPerMb = 1e6;
/** Limits for what a node announces to the others. */
const mostOf = { labels: 64, taints: 32, dedicated: 64, resources: 32 };

interface PartForm {
  pattern: RegExp;
  /** Description of valid values, which follows "not" in a message. */
  rule: string;
}

const labelForm: PartForm = {
  pattern: labelPattern,
  rule: 'a name of up to 63 letters from a to z, digits, dots, dashes, underscores and slashes, perhaps with = and a value of the same kind',
};
const typeForm: PartForm = {
  pattern: idPattern,
  rule: 'the name of an agent type: up to 128 letters from a to z, digits, dots, dashes, underscores and colons',
};

/** Returns the resources that this process may use on its machine or in its container. */
function ownCapacity(): Map<string, number> {
  const { cores, memoryBytes } = ownResources();
  return new Map([
    ['cpu', Math.floor(cores * perCore)],
    ['memory', Math.floor(memoryBytes / bytesPerMb)],
  ]);
}

function readResources(parts: readonly string[]): Map<string, number> {
  return new Map(
    parts.map((part): [string, number] => {
      const [name = '', text = ''] = part.split(/=(.*)/s);
      const amount = name === 'cpu' ? Math.round(Number(text) * perCore) : Number(text);
      if (namePattern.test(name) && text !== '' && Number.isSafeInteger(amount) && amount >= 0) return [name, amount];
      const problem = `has ${quoted(part)}, not the name of a resource and how much there is of it`;
      throw new EnvironmentError('CONCLAVE_RESOURCES', problem, 'cpu=3.5,memory=8000,licence=2');
    }),
  );
}

/**
 * Reads what a node offers to agents, and which agent types it is dedicated to. `list` returns the parts of a setting.
 * Throws `EnvironmentError`.
 */
export function readOffer(list: (name: string) => string[]): Offer {
  const checked = (name: string, most: number, { pattern, rule }: PartForm, example: string): string[] => {
    const parts = list(name);
    const wrong = parts.find((part) => !pattern.test(part));
    if (wrong !== undefined) throw new EnvironmentError(name, `has ${quoted(wrong)}, not ${rule}`, example);
    if (parts.length <= most) return parts;
    throw new EnvironmentError(name, `has ${parts.length} parts, at most ${most} are taken`, example);
  };
  const capacity = new Map([...ownCapacity(), ...readResources(list('CONCLAVE_RESOURCES'))]);
  if (capacity.size > mostOf.resources) {
    const problem = `has too many resources, at most ${mostOf.resources} are taken`;
    throw new EnvironmentError('CONCLAVE_RESOURCES', problem, 'cpu=3.5,memory=8000');
  }
  return {
    labels: checked('CONCLAVE_LABELS', mostOf.labels, labelForm, 'disk=ssd,rack=7'),
    taints: checked('CONCLAVE_TAINTS', mostOf.taints, labelForm, 'gpu=only'),
    dedicated: checked('CONCLAVE_DEDICATED', mostOf.dedicated, typeForm, 'trading'),
    capacity: [...capacity].map(([name, amount]) => ({ name, amount })),
  };
}
