// The compiler checks these: `npm run typecheck` fails when an expectation does.
import { expectTypeOf, it } from 'vitest';
import type { FlowsDeployed } from '../../../node/features/flows/http/deployment.ts';
import type * as Api from '../../../node/features/flows/http/run-json.ts';
import type { Client } from '../../../sdk/client/client.ts';
import type * as Wire from '../../../sdk/client/wire.ts';
import { flow, type Run } from '../../../sdk/flow/flow.ts';

it('the types of the client are those of the schemas in the OpenAPI document', () => {
  expectTypeOf<Wire.FlowInfo>().branded.toEqualTypeOf<Api.FlowAnswer>();
  expectTypeOf<Wire.RunDetail>().branded.toEqualTypeOf<Api.RunDetailAnswer>();
  expectTypeOf<Wire.RunList>().branded.toEqualTypeOf<Api.RunsAnswer>();
  expectTypeOf<Wire.ApprovalList>().branded.toEqualTypeOf<Api.ApprovalsAnswer>();
  expectTypeOf<Wire.RunEvent>().branded.toEqualTypeOf<Api.RunEventAnswer>();
  expectTypeOf<Wire.Deployed>().branded.toEqualTypeOf<FlowsDeployed>();
});

it('a flow, or its type, types the input and the result', () => {
  const research = flow('research', async (_run, question: string) => ({ length: question.length }));
  const daily = flow('daily', () => 1);
  expectTypeOf(async (conclave: Client) => {
    expectTypeOf(await (await conclave.start(research, 'tides')).result()).toEqualTypeOf<{ length: number }>();
    const named = await conclave.start<typeof research>('research', 'tides', { id: 'a' });
    expectTypeOf(await named.result()).toEqualTypeOf<{ length: number }>();
    expectTypeOf(await conclave.run<typeof research>('research', 'a').result()).toEqualTypeOf<{ length: number }>();
    expectTypeOf(await (await conclave.start(daily)).result()).toEqualTypeOf<number>();
    expectTypeOf(await (await conclave.start('any', { at: 'all' })).result()).toBeUnknown();
    // @ts-expect-error: the input is a text
    await conclave.start(research, 7);
    // @ts-expect-error: the input is a text
    await conclave.start<typeof research>('research', 7);
    // @ts-expect-error: the flow needs an input
    await conclave.start(research);
  }).toBeFunction();
});

it('a value has the type in which it arrives', () => {
  interface Tree {
    at: Date;
    children: Tree[];
  }
  const dated = flow('dated', (_run, input: { at: Date }) => input);
  const daily = flow('daily', () => new Date());
  expectTypeOf(async (run: Run, conclave: Client, tree: Tree) => {
    // @ts-expect-error: a Date arrives as a text
    (await run.step('now', () => new Date())).getTime();
    expectTypeOf((await run.step('tree', async () => tree)).children[0]?.at).toEqualTypeOf<string | undefined>();
    expectTypeOf(await run.step('pair', () => [1, new Date()] as const)).toEqualTypeOf<readonly [1, string]>();
    expectTypeOf(await run.step('bytes', () => new Uint8Array())).toBeNever();
    expectTypeOf(await run.step('nothing', () => {})).toBeVoid();
    expectTypeOf(await run.event<Date>('due')).toBeString();
    expectTypeOf(await run.call(daily, null)).toBeString();
    expectTypeOf(await (await conclave.start(daily)).result()).toBeString();
    // @ts-expect-error: the flow would get a text
    await run.call(dated, { at: new Date() });
    // @ts-expect-error: the flow would get a text
    await conclave.start(dated, { at: new Date() });
  }).toBeFunction();
});
