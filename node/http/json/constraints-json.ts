import { type Static, Type } from 'typebox';
import type { Amounts } from '../../../strategies/candidate.ts';
import type { Constraints } from '../../../strategies/need.ts';
import { errors } from '../../kernel/model/errors.ts';
import { nameText, whatIsWrongWithName } from '../../lib/name-text.ts';

/** Users write processor time in cores, but the log stores whole numbers, so in thousandths of a core. */
const perCore = 1_000;

const Affinity = Type.Object(
  {
    kind: Type.Enum(['type', 'agent', 'node', 'site', 'label']),
    to: Type.String({ minLength: 1, maxLength: 128 }),
    weight: Type.Integer({ minimum: -100, maximum: 100, default: 50 }),
    required: Type.Boolean({ default: false }),
  },
  { additionalProperties: false },
);

/** The placement constraints of agents in the API's format. The core checks the amounts and the number of entries. */
export const ConstraintsBody = Type.Object(
  {
    resources: Type.Optional(Type.Record(Type.String(), Type.Number({ exclusiveMinimum: 0 }))),
    ports: Type.Optional(Type.Array(Type.Integer())),
    tolerations: Type.Optional(Type.Array(Type.String())),
    affinities: Type.Optional(Type.Array(Affinity)),
    spread: Type.Optional(
      Type.Object({ skew_max: Type.Optional(Type.Integer({ minimum: 1 })) }, { additionalProperties: false }),
    ),
    per_node_max: Type.Optional(Type.Integer({ minimum: 1 })),
  },
  {
    additionalProperties: false,
    description: 'further requirements: resources, ports, tolerations, affinities, spread',
  },
);
export type ConstraintsBody = Static<typeof ConstraintsBody>;

/**
 * Normalises a name that a constraint refers to in the same way as nodes normalise theirs. Throws `bodyMalformed` if no
 * node can have that name.
 */
export function nameIn(text: string): string {
  const name = nameText(text);
  const problem = whatIsWrongWithName(name);
  if (problem === undefined) return name;
  throw errors.bodyMalformed({ reason: `the name ${JSON.stringify(name.slice(0, 80))} ${problem}` });
}

export function amountsIn(resources: Readonly<Record<string, number>>): Amounts {
  const amounts = Object.entries(resources).map(([name, amount]): [string, number] => {
    const exact = name === 'cpu' ? amount * perCore : amount;
    const whole = Math.round(exact);
    // 0.07 cores are 70.00000000000001 thousandths.
    if (whole > 0 && Math.abs(exact - whole) < 1e-6) return [name, whole];
    const reason = `"${name}" of the resources is ${amount}: cores of cpu may have three decimals, all else is whole`;
    throw errors.bodyMalformed({ reason });
  });
  return Object.fromEntries(amounts);
}

/** Converts constraints from the API's format. Throws `bodyMalformed`. */
export function constraintsIn({
  resources,
  spread,
  per_node_max: perNodeMax,
  ...others
}: ConstraintsBody): Constraints {
  return {
    ...others,
    ...(others.affinities !== undefined && {
      affinities: others.affinities.map((one) => ({ ...one, to: nameIn(one.to) })),
    }),
    ...(resources !== undefined && { resources: amountsIn(resources) }),
    ...(spread !== undefined && { spread: spread.skew_max === undefined ? {} : { skewMax: spread.skew_max } }),
    ...(perNodeMax !== undefined && { perNodeMax }),
  };
}

export const amountsJson = (amounts: Amounts): Record<string, number> =>
  Object.fromEntries(
    Object.entries(amounts).map(([name, amount]) => [name, name === 'cpu' ? amount / perCore : amount]),
  );

export function constraintsJson({ resources, spread, perNodeMax, ...others }: Constraints): ConstraintsBody {
  const { ports, tolerations, affinities } = others;
  return {
    ...(resources !== undefined && { resources: amountsJson(resources) }),
    ...(ports !== undefined && { ports: [...ports] }),
    ...(tolerations !== undefined && { tolerations: [...tolerations] }),
    ...(affinities !== undefined && { affinities: affinities.map((each) => ({ required: false, ...each })) }),
    ...(spread !== undefined && { spread: spread.skewMax === undefined ? {} : { skew_max: spread.skewMax } }),
    ...(perNodeMax !== undefined && { per_node_max: perNodeMax }),
  };
}
