import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { Result } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import type { CodeSpec } from '../model/agent-spec.ts';
import { hasCode } from '../model/agent-type.ts';
import { hashIn, largeCodeOf } from '../model/blob-references.ts';
import { codeIn } from '../placement/deployment.ts';

type CodeDraft = Extract<Draft, { kind: 'agentsCreate' | 'groupSet' }> & CodeSpec;

/** Maximum number of requests that wait for the code of one type. */
export const waitingMax = 1_000;

/**
 * Proposes the commands that can define an agent type. Built-in code is used only if the cluster has no type of that
 * name, but the log's commands have no such condition. So the leader holds a request with built-in code back while
 * another command with code for that type is proposed and not yet applied.
 *
 * Moves and the intents of home need no such wait. An agent moves home only with code that home has already, and at a
 * site the owner's built-in code follows the code of home whether that is applied or not.
 */
export class CodeProposals {
  readonly #log: Pick<ReplicatedLog, 'propose' | 'state'>;
  /** By type: the number of commands with code that have no result yet, and the requests that wait for them. */
  readonly #underWay = new Map<string, { count: number; waiting: (() => void)[] }>();

  constructor(log: Pick<ReplicatedLog, 'propose' | 'state'>) {
    this.#log = log;
  }

  propose(draft: CodeDraft, isBuiltin: boolean, done: (result: Result) => void): void {
    const { agentType } = draft;
    if (!hasCode(draft)) return this.#log.propose(draft, done);
    if (isBuiltin && this.#hasOwnType(agentType)) return this.#log.propose({ ...draft, source: undefined }, done);
    const waiting = isBuiltin ? this.#underWay.get(agentType)?.waiting : undefined;
    if (waiting === undefined) this.proposeWithCode(agentType, draft, done);
    else if (waiting.length < waitingMax) waiting.push(() => this.propose(draft, isBuiltin, done));
    else done(refusal(errors.backlogFull({ what: 'requests that wait for the code of a type', max: waitingMax })));
  }

  /** Proposes a command that brings code for a type, and never waits. */
  proposeWithCode(type: string, draft: Draft, done: (result: Result) => void): void {
    const underWay = this.#underWay.get(type) ?? { count: 0, waiting: [] };
    underWay.count += 1;
    this.#underWay.set(type, underWay);
    this.#log.propose(draft, (result) => {
      done(result);
      if (--underWay.count === 0) this.#underWay.delete(type);
      // Each of them waits again if the type is still unknown and more code is on its way.
      for (const proposeAgain of underWay.waiting.splice(0)) proposeAgain();
    });
  }

  /** At a site, the owner who asks for a built-in type must not get code that home has deployed under that name. */
  #hasOwnType(type: string): boolean {
    const { types, federation } = this.#log.state;
    return types.has(type) && !federation.guestTypes.has(type);
  }
}

/**
 * The request with the source of a kept version or a `proposed` command that has the same large code, if there is one.
 * Several references name the same bytes, and the log's commands compare sources as text.
 */
export function withKeptSource<R extends { agentType: string; source?: string | undefined }>(
  { types }: ClusterState,
  request: R,
  proposed: Iterable<Draft> = [],
): R {
  const hashOf = (source = ''): string => hashIn(largeCodeOf(source) ?? '');
  const hash = hashOf(request.source);
  if (hash === '') return request;
  const type = types.get(request.agentType);
  const coming = [...proposed].map((draft) => (draft.kind === 'rolloutBegin' ? draft : codeIn(draft)));
  const codes = [type, ...(type?.others ?? []), ...coming.filter((code) => code?.type === request.agentType)];
  const kept = codes.find((code) => hashOf(code?.source) === hash);
  return kept === undefined ? request : { ...request, source: kept.source };
}
