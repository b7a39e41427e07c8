import { expect, test } from 'vitest';
import { WebhookController } from '../../../node/core/controllers/webhook-controller.ts';
import type { Context } from '../../../node/core/interface/context.ts';
import type { Decisions } from '../../../node/core/log/decisions.ts';
import { webhookLimits } from '../../../node/core/model/webhook.ts';
import { applyOnce } from '../../../node/core/state-machine/apply-once.ts';
import { ClusterState } from '../../../node/core/state-machine/cluster-state.ts';
import type { Command } from '../../../node/core/state-machine/command.ts';

/** A leader without a webhook of its own, in a cluster in which two events wait since the time 1. */
function leader() {
  const state = new ClusterState();
  state.webhook.setLevel('info');
  for (const index of [1, 2]) state.webhook.add({ index, atMs: 1, kind: 'agentPlaced', text: '', details: {} });
  const context = { settings: {}, nowMs: 0, wallMs: 0 };
  let events: (string | undefined)[] = [];
  const proposeOnce = (_topic: string, _name: string, command: Command) =>
    events.push(applyOnce(state, command, 9).news?.kind);
  const decisions = { state, isReady: () => true, proposeOnce } as unknown as Decisions;
  const controller = new WebhookController(context as Context, decisions);
  const eventsAt = (atMs: number) => {
    events = [];
    Object.assign(context, { nowMs: atMs, wallMs: atMs });
    controller.reconcile();
    return events;
  };
  return { webhook: state.webhook, eventsAt };
}

test('a leader without a webhook keeps the backlog for a day, then turns it off and reports the loss', () => {
  const { webhook, eventsAt } = leader();
  const { retryForMs } = webhookLimits;
  expect(eventsAt(retryForMs)).toEqual([]);
  expect([2, 3, 4].map((ms) => eventsAt(retryForMs + ms))).toEqual([['webhookChanged'], ['webhookEventsLost'], []]);
  expect(webhook.encode()).toBeUndefined();
});

test('losses are reported at once, and then once a minute', () => {
  const { webhook, eventsAt } = leader();
  webhook.advance({ through: 1, isGivenUp: true });
  expect(eventsAt(10)).toEqual(['webhookEventsLost']);
  webhook.advance({ through: 2, isGivenUp: true });
  expect([eventsAt(60_009), eventsAt(60_010)]).toEqual([[], ['webhookEventsLost']]);
});
