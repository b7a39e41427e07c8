import type { Amounts } from '../../../strategies/candidate.ts';
import type { Constraints } from '../../../strategies/need.ts';
import type { ConstraintsBody } from '../../agents/operations/answers.ts';
import { errors } from '../../kernel/model/errors.ts';
import { nameText, whatIsWrongWithName } from '../../lib/name-text.ts';

/** Users write processor time in cores, but the log stores whole numbers, so in thousandths of a core. */
const perCore = 1_000;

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
