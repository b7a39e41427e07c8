import { followsMax } from '../../../agents/model/rollout.ts';
import { agentOperations } from '../../../agents/operations/agents.ts';
import { isId, isIndex } from '../../../kernel/interface/operation-check.ts';
import { type Fields, isListOf, isObject } from '../../../lib/json.ts';
import { restoreLimits } from './restore.ts';

/** The fields of a valid deployment, so that its check can judge one part of a declaration at a time. */
const deployment = { agentType: 'any', count: 1, strategy: '', holders: 1, capabilities: [] };

/** Checks a `RestoredCode` from outside. */
export function checkCode(code: unknown): string | undefined {
  if (!isObject(code) || !isId(code.type) || !isIndex(code.version) || code.version === 0) return 'code';
  const { source, interpreter, container, remote, isolation, follows = [] } = code;
  const isHash = (hash: unknown): boolean => typeof hash === 'string' && /^[0-9a-f]{16}$/.test(hash);
  if (!Array.isArray(follows) || follows.length > followsMax || !follows.every(isHash)) return 'order of versions';
  if (typeof source !== 'string') return 'source';
  const hasSource = source !== '' || (container ?? remote) === undefined;
  return agentOperations.deploy.check({
    ...deployment,
    ...(hasSource && { source }),
    interpreter,
    container,
    remote,
    isolation,
  });
}

/** Checks a `RestoredAgent` from outside. */
export function checkRestoredAgent({ name, remote, step, formerly, marks = {}, ...spec }: Fields): string | undefined {
  if (!isId(name)) return 'name';
  if (step !== undefined && !(isObject(step) && isIndex(step.epoch) && isIndex(step.sequence))) return 'step';
  if (!isListOf(formerly, restoreLimits.formerlyMax, isIndex)) return 'list of earlier incarnations';
  if (!isObject(marks) || (remote !== undefined && !isObject(remote))) return 'agent';
  const { group, pause = 'original' } = marks;
  if (pause !== 'original' && pause !== 'copy') return 'pause';
  if (group !== undefined && !(isObject(group) && isId(group.name) && isIndex(group.since))) return 'group';
  const { agentType, count } = deployment;
  return (
    agentOperations.deploy.check({ ...spec, agentType, count }) ??
    (remote && agentOperations.deploy.check({ ...deployment, ...remote }))
  );
}
