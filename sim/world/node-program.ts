import type { NodeAgent } from '../../node/agents/hosting/node-agent.ts';
import { noBytes, reasonBytes, toBytes } from '../../node/lib/text.ts';
import type { Program, ProgramContext } from '../engine/program.ts';

const encode = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

/** Production code of the node's binary that needs nothing but its context, run as `NodeCodeRunner` runs it. */
export const nodeProgram = (create: (context: ProgramContext) => NodeAgent): Program => ({
  start(context, state = noBytes) {
    const code = create(context);
    code.restore(state);
    code.start(context.isPaused);
    return {
      state,
      endures: true,
      handle(payload, _cancelled, task = '') {
        const { result, change, rows, refusal, send = [], timers = [] } = code.run(task, payload);
        if (refusal !== undefined) return { ok: false, value: reasonBytes(refusal), state };
        return { ok: true, value: encode(result), state, change, rows, outputs: encode({ send, timers }) };
      },
      query: (question, answer) => code.query(question, answer),
      stepped: () => code.stepped?.(),
      stop: () => code.stop(),
    };
  },
});
