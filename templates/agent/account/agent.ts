import { defineAgent } from 'conclave/agent';

export default defineAgent<{ total: number }, { add: number }, number>({
  init: () => ({ total: 0 }),
  handle(state, task) {
    if (!Number.isFinite(task.add)) throw new TypeError('add must be a number');
    state.total += task.add;
    return { state, result: state.total };
  },
});
