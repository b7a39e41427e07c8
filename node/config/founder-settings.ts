import { nodeNamePattern, nodeNameRule } from '../lib/name-text.ts';
import { EnvironmentError, quoted } from './environment-error.ts';

const wrong = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_FOUNDERS', problem, 'conclave-0,conclave-1,conclave-2');

/**
 * Returns the number of founders that this node expects. Nodes that all have the same settings, as the pods of a
 * StatefulSet do, name their founders instead: six nodes that each expected three could found two clusters. Throws
 * `EnvironmentError`.
 */
export function readExpect(name: string, founders: readonly string[], expect: number): number {
  if (founders.length === 0) return expect;
  if (expect > 0) throw wrong('excludes CONCLAVE_EXPECT: the founders expect as many as it names');
  const invalid = founders.find((one) => !nodeNamePattern.test(one));
  if (invalid !== undefined) throw wrong(`has ${quoted(invalid)}, not ${nodeNameRule}`);
  return founders.includes(name) ? new Set(founders).size : 0;
}
