import { flow } from '../../../../../sdk/flow/flow.ts';

const shout = flow('shout', (run, text: string) => run.step('upper', () => text.toUpperCase()));

/** Passes a text through a call, and adds the length of an event. */
export default flow('large', async (run, text: string) => {
  const loud = await run.call(shout, text);
  return `${(await run.event<string>('more')).length}${loud}`;
});
