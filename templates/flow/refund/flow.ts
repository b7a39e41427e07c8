import { randomInt } from 'node:crypto';
import { flow } from 'conclave/flow';

export default flow('refund', async (run, { amount }: { amount: number }) => {
  // The result of a step is stored. After a crash the run gets the same ticket back.
  const ticket = await run.step('open ticket', () => `T-${randomInt(1000, 10_000)}`);

  const { approved } = await run.approval(`Refund ${amount} for ticket ${ticket}?`, { timeout: '3 days' });
  if (!approved) return { ticket, paid: 0 };

  // Call your payment service here. The key is the same in each attempt, so the service can ignore a repetition.
  await run.step('pay', ({ key }) => console.log(`paying ${amount} with the idempotency key ${key}`));
  return { ticket, paid: amount };
});
