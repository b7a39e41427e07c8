import trading, { type Book, type Quote } from '../../../examples/trading/agent.ts';
import { defineAgent } from '../../../node/host/agent-api/agent.ts';

interface Order {
  /** Address of the ledger. */
  ledger: string;
  /** Whether the agent waits before it writes, until the ledger lets it continue. */
  gate?: boolean;
}

const triesMax = 50;

/** The status of the ledger's answer. Only the ledger may refuse, so a broken connection is retried. */
async function ask(ledger: string, path: string, body: object): Promise<number> {
  for (let tries = 1; ; tries++) {
    try {
      const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      const answer = await fetch(`${ledger}${path}`, init);
      await answer.arrayBuffer();
      return answer.status;
    } catch (error) {
      if (tries === triesMax) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

/** The trading agent, which writes each step into a ledger outside of the cluster, with its fencing token. */
export default defineAgent<Book, Order, Quote>({
  init: trading.init,
  async handle(book, order, context) {
    const { agent, epoch, taskId: task } = context;
    const handled = await trading.handle(book, order, context);
    if (order.gate) await ask(order.ledger, '/gate', { agent, epoch, task });
    const status = await ask(order.ledger, '/effects', { agent, epoch, task });
    if (status !== 200) throw new Error('the ledger has seen a newer epoch');
    return handled;
  },
});
