import type { Affinity, Constraints, Need } from '../../../strategies/need.ts';
import { limits } from '../../kernel/model/settings.ts';
import { isListOf, isObject, isWhole } from '../../lib/json.ts';
import { isStorageType } from './system-types.ts';

/** Names of labels and resources. */
export const namePattern = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/;
const textLengthMax = 128;
const affinityKinds: ReadonlySet<string> = new Set([
  'type',
  'agent',
  'node',
  'site',
  'label',
] satisfies Affinity['kind'][]);

const isText = (value: unknown): boolean =>
  typeof value === 'string' && value.length > 0 && value.length <= textLengthMax;

const isAffinity = (value: unknown): boolean => {
  if (!isObject(value)) return false;
  const { kind, to, weight, required = false, ...others } = value;
  const isWeight = isWhole(weight, -100, 100) && weight !== 0;
  const isPlain = typeof required === 'boolean' && Object.keys(others).length === 0;
  return affinityKinds.has(String(kind)) && isText(to) && isWeight && isPlain;
};

/** Validation rule of each constraint; the text describes the valid values. */
const rules: { [F in keyof Constraints]-?: [isRight: (value: unknown) => boolean, rule: string] } = {
  resources: [
    (value) =>
      isObject(value) &&
      Object.keys(value).length <= limits.resourcesMax &&
      Object.entries(value).every(([name, amount]) => namePattern.test(name) && isWhole(amount, 1, limits.amountMax)),
    `at most ${limits.resourcesMax} names with whole numbers above 0: cpu in thousandths of a core, memory in MB`,
  ],
  ports: [
    (value) => isListOf(value, limits.portsMax, (port) => isWhole(port, 1, 65_535)),
    `at most ${limits.portsMax} whole numbers from 1 to 65535`,
  ],
  tolerations: [(value) => isListOf(value, limits.tolerationsMax, isText), `at most ${limits.tolerationsMax} texts`],
  affinities: [
    (value) => isListOf(value, limits.affinitiesMax, isAffinity),
    `at most ${limits.affinitiesMax}, each with a kind (${[...affinityKinds].join(', ')}), "to" and a weight from -100 to 100`,
  ],
  spread: [
    (value) => isObject(value) && (value.skewMax === undefined || isWhole(value.skewMax, 1, limits.agentsMax)),
    'an object, perhaps with the most that sites may be apart',
  ],
  perNodeMax: [(value) => isWhole(value, 1, limits.agentsMax), `a whole number from 1 to ${limits.agentsMax}`],
};

/** Validates the constraints of an agent on its node. Returns the problem, or undefined when they are valid. */
export function whatIsWrongWithConstraints(value: unknown): string | undefined {
  if (!isObject(value)) return 'field "constraints": it is an object';
  for (const [field, given] of Object.entries(value)) {
    const own = Object.hasOwn(rules, field) ? rules[field as keyof Constraints] : undefined;
    const [isRight, rule] = own ?? [() => false, `one of ${Object.keys(rules).join(', ')}`];
    if (!isRight(given)) return `constraint "${field}": ${rule}`;
  }
  return undefined;
}

/** Fields of an agent's record that determine its requirements. */
export interface Needing {
  readonly type: string;
  readonly capabilities: readonly string[];
  readonly constraints?: Constraints | undefined;
}

/** Last requirements that were built from each constraints object. */
const needs = new WeakMap<Constraints, Need>();
/** Shared requirements by type, capabilities and constraints; cleared when it has `alikeMax` entries. */
const alike = new Map<string, Need>();
const alikeMax = 1_024;

function sharedNeed(need: Need): Need {
  const { agentType, capabilities, ...constraints } = need;
  const isPlain = capabilities.length === 0 && Object.keys(constraints).length === 0;
  const key = isPlain ? agentType : JSON.stringify([agentType, capabilities, constraints]);
  const known = alike.get(key);
  if (known !== undefined) return known;
  if (alike.size >= alikeMax) alike.clear();
  alike.set(key, need);
  return need;
}

/** Returns the requirements of an agent on its node. Agents with equal requirements share one object where possible. */
export function needOf({ type, capabilities, constraints }: Needing): Need {
  // No operator can give a storage agent tolerations, and it would hold up the drain of the last node that takes all types.
  if (isStorageType(type)) return sharedNeed({ agentType: type, capabilities, toleratesAll: true });
  if (constraints === undefined) return sharedNeed({ agentType: type, capabilities });
  const known = needs.get(constraints);
  if (known?.agentType === type && isSame(known.capabilities, capabilities)) return known;
  const need = sharedNeed({ agentType: type, capabilities, ...constraints });
  needs.set(constraints, need);
  return need;
}

const isSame = (a: readonly string[], b: readonly string[]): boolean =>
  a === b || (a.length === b.length && a.every((each, at) => each === b[at]));
