import type { TypeRuntime } from '../../agents/model/agent-type.ts';
import { readContainerSpec } from '../../agents/model/agent-type.ts';
import { errors } from '../../kernel/model/errors.ts';
import type { DeployBody } from '../json/schemas.ts';

/**
 * Reads the runtime of a type's agents. Throws `bodyMalformed` if the fields for it are missing, contradictory or
 * invalid.
 */
export function runtimeIn({
  runtime,
  interpreter,
  source,
  container,
}: Pick<DeployBody, 'runtime' | 'interpreter' | 'source' | 'container'>): TypeRuntime {
  const needs = { process: 'both "interpreter" and "source"', container: '"container" without "source"' };
  const isProcess = interpreter !== undefined && source !== undefined && container === undefined;
  const isContainer = container !== undefined && source === undefined && interpreter === undefined;
  if (runtime === 'process' && isProcess) return { interpreter };
  if (runtime === 'container' && isContainer) {
    const spec = readContainerSpec(container);
    if (typeof spec !== 'string') return { container: spec };
    throw errors.bodyMalformed({ reason: `in "container": ${spec}` });
  }
  if (runtime === 'remote') {
    if ((source ?? interpreter ?? container) === undefined) return { remote: true };
    throw errors.bodyMalformed({ reason: 'the runtime "remote" takes no code: the containers have it' });
  }
  const isNamed = runtime === 'process' || runtime === 'container';
  if (!isNamed && interpreter === undefined && container === undefined) return {};
  const rule = isNamed ? `the runtime "${runtime}" needs ${needs[runtime]}` : 'no runtime is named for it';
  throw errors.bodyMalformed({
    reason: `${rule}; only the runtime "process" takes an "interpreter", only "container" takes a "container"`,
  });
}
