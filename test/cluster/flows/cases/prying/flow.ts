import { runInThisContext } from 'node:vm';
import { flow } from '../../../../../sdk/flow/flow.ts';

/** Evaluates what the test sends, in a step. */
export default flow('prying', (run, expression: string) => run.step('try', () => runInThisContext(expression)));
