/** A counter that follows its task, including misbehaviour. */
export const counter = `
export default {
  init: (context) => ({ count: 0, name: context.agent, type: context.type, epoch: context.epoch }),
  async handle(state, task, context) {
    state.count += task.add ?? 0;
    if (task.throw) throw new Error(task.throw);
    if (task.throwNull) throw null;
    if (task.later) setTimeout(() => { throw null; }, 1);
    if (task.exit !== undefined) process.exit(task.exit);
    if (task.spin) for (;;) {}
    if (task.wait) await new Promise(() => {});
    if (task.heap) for (const all = []; ; ) all.push(new Array(1e5).fill({}).map(() => ({ x: Math.random() })));
    if (task.buffers) for (const all = []; ; ) { all.push(Buffer.alloc(1e6, 1)); for (const end = performance.now() + 5; performance.now() < end; ); }
    if (task.tell) for (const told of task.tell) context.progress(told);
    if (task.tellMany) for (let at = 0; at < task.tellMany; at++) context.progress(at);
    if (task.untilCancelled) {
      await new Promise((done) => context.signal.addEventListener('abort', done));
      if (task.untilCancelled === 'throw') context.signal.throwIfAborted();
      return { state, result: [context.signal.aborted, String(context.signal.reason)] };
    }
    if (task.tellLate) setTimeout(() => { context.progress('late'); console.log('told late'); }, 5);
    if (task.print) process.stdout.write(task.print);
    if (task.answer) return new Function('state', 'return ' + task.answer)(state);
    return { state, result: state.count };
  },
};`;
