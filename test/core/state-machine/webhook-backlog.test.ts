import { expect, test } from 'vitest';
import type { Report } from '../../../node/core/interface/effect.ts';
import { type WebhookCommand, webhookLimits } from '../../../node/core/model/webhook.ts';
import { applyOnce } from '../../../node/core/state-machine/apply-once.ts';
import { ClusterState } from '../../../node/core/state-machine/cluster-state.ts';
import { encodeState, loadState } from '../../../node/core/state-machine/state-snapshot.ts';

const event = (index: number, changes: Partial<Report> = {}): Report => ({
  index,
  atMs: 1_000 + index,
  kind: 'agentFailed',
  text: 'it failed',
  details: {},
  ...changes,
});
const newsOf = (state: ClusterState, command: WebhookCommand) => applyOnce(state, { ...command, atMs: 1 }, 1).news;
const waiting = ({ webhook }: ClusterState): number[] => webhook.first(webhook.size).map(({ index }) => index);

function withWebhook(...events: Report[]): ClusterState {
  const state = new ClusterState();
  newsOf(state, { kind: 'webhookSet', level: 'warn' });
  for (const one of events) state.webhook.add(one);
  return state;
}

test('a cluster without a webhook keeps no events, and its snapshot does not mention one', () => {
  const state = new ClusterState();
  state.webhook.add(event(1));
  expect(new TextDecoder().decode(encodeState(state))).not.toContain('webhook');
});

test('events below the level and the failure of the webhook itself are not kept', () => {
  const state = withWebhook(event(1, { kind: 'agentPlaced' }), event(2), event(3, { kind: 'webhookFailing' }));
  expect(waiting(state)).toEqual([2]);
});

test('an event from a leader that gave it no time gets the time of the event before', () => {
  const state = withWebhook(event(1, { kind: 'agentPlaced' }), event(2, { atMs: 0 }));
  expect(state.webhook.oldestMs).toBe(1_001);
});

test('progress causes no event, and changes nothing when it is repeated or late', () => {
  const state = withWebhook(event(1), event(2), event(3));
  for (const through of [2, 2, 1])
    expect(newsOf(state, { kind: 'webhookProgress', through, isGivenUp: true })).toBeUndefined();
  expect(waiting(state)).toEqual([3]);
  expect(newsOf(state, { kind: 'webhookLossReport' })?.text).toBe(
    'the webhook lost events between log index 2 and 2: 1 not accepted within a day',
  );
});

test('a full backlog loses its oldest events, and the report of that causes no further loss', () => {
  const count = webhookLimits.eventsMax + 2;
  const state = withWebhook(...Array.from({ length: count }, (_, at) => event(at + 1)));
  expect(waiting(state)[0]).toBe(3);
  expect(newsOf(state, { kind: 'webhookLossReport' })).toMatchObject({
    kind: 'webhookEventsLost',
    details: { expired: 0, displaced: 2, firstIndex: 1, lastIndex: 2 },
  });
  state.webhook.add(event(count + 1, { kind: 'webhookEventsLost' }));
  newsOf(state, { kind: 'webhookProgress', through: count + 1, isGivenUp: true });
  expect([state.webhook.size, state.webhook.hasLoss]).toEqual([0, false]);
});

test('the limit of the size holds before and after a snapshot', () => {
  const large = (index: number) => event(index, { text: 'x'.repeat(webhookLimits.charactersMax * 0.4) });
  const loaded = new ClusterState();
  loadState(loaded, encodeState(withWebhook(large(1), large(2), large(3))));
  loaded.webhook.add(large(4));
  expect(waiting(loaded)).toEqual([3, 4]);
  expect(loaded.webhook.takeLoss()).toMatchObject({ displaced: 2 });
});
