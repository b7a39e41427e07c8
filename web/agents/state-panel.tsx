import type { AgentState } from '../client/answers.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { numberText } from '../parts/format.ts';

/** The present state of an agent. */
export function StatePanel({ agent }: { agent: string }) {
  const answer = useAnswer<AgentState>(agentPath(agent, '/state'), { exact: true, everyMs: 5_000 });
  return (
    <Answered answer={answer}>
      {({ sequence, state }) => (
        <>
          <h3>After step {numberText(sequence)}</h3>
          <pre>{JSON.stringify(state, null, 2)}</pre>
        </>
      )}
    </Answered>
  );
}
