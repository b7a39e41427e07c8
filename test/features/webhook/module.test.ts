import { expect, test } from 'vitest';
import { type WebhookBacklog, webhookLimits } from '../../../node/features/webhook/backlog.ts';
import { type WebhookCommand, webhook } from '../../../node/features/webhook/module.ts';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import type { Kernel } from '../../../node/kernel/module.ts';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';

const event = (index: number, changes: Partial<Report> = {}): Report => ({
  index,
  atMs: 1_000 + index,
  kind: 'agentFailed',
  text: 'it failed',
  details: {},
  ...changes,
});
const newsOf = (state: ClusterState, command: WebhookCommand) => applyOnce(state, { ...command, atMs: 1 }, 1).news;
const add = (state: ClusterState, one: Report) => state.of(webhook).add(one, modules.levelOf(one.kind));
const waiting = (state: ClusterState): number[] =>
  state
    .of(webhook)
    .first(Infinity)
    .map(({ index }) => index);

function withWebhook(...events: Report[]): ClusterState {
  const state = new ClusterState(modules);
  newsOf(state, { kind: 'webhookSet', level: 'warn' });
  for (const one of events) add(state, one);
  return state;
}

test('a cluster without a webhook keeps no events, and its snapshot does not mention one', () => {
  const state = new ClusterState(modules);
  add(state, event(1));
  expect(new TextDecoder().decode(encodeState(state))).not.toContain('webhook');
});

test('events below the level and the failure of the webhook itself are not kept', () => {
  const state = withWebhook(event(1, { kind: 'agentPlaced' }), event(2), event(3, { kind: 'webhookFailing' }));
  expect(waiting(state)).toEqual([2]);
});

test('an event from a leader that gave it no time gets the time of the event before', () => {
  const state = withWebhook(event(1, { kind: 'agentPlaced' }), event(2, { atMs: 0 }));
  expect(state.of(webhook).oldestMs).toBe(1_001);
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
  add(state, event(count + 1, { kind: 'webhookEventsLost' }));
  newsOf(state, { kind: 'webhookProgress', through: count + 1, isGivenUp: true });
  expect([state.of(webhook).size, state.of(webhook).hasLoss]).toEqual([0, false]);
});

test('the limit of the size holds before and after a snapshot', () => {
  const large = (index: number) => event(index, { text: 'x'.repeat(webhookLimits.charactersMax * 0.4) });
  const loaded = new ClusterState(modules);
  loadState(loaded, encodeState(withWebhook(large(1), large(2), large(3))));
  add(loaded, large(4));
  expect(waiting(loaded)).toEqual([3, 4]);
  expect(loaded.of(webhook).takeLoss()).toMatchObject({ displaced: 2 });
});

/** A leader without a webhook of its own, in a cluster in which two events wait since the time 1. */
function leader() {
  const state = new ClusterState(modules);
  const backlog = state.of(webhook);
  backlog.setLevel('info');
  for (const index of [1, 2]) add(state, event(index, { atMs: 1 }));
  const context = { settings: {}, nowMs: 0, wallMs: 0 };
  let events: (string | undefined)[] = [];
  const proposeOnce = (_topic: string, _name: string, command: Command) =>
    events.push(applyOnce(state, command, 9).news?.kind);
  const log = { isReady: () => true, proposeOnce };
  const hooks = webhook.start({ state: backlog, context, log } as unknown as Kernel<WebhookBacklog>);
  const eventsAt = (atMs: number) => {
    events = [];
    Object.assign(context, { nowMs: atMs, wallMs: atMs });
    hooks.tick?.();
    return events;
  };
  return { backlog, eventsAt };
}

test('a leader without a webhook keeps the backlog for a day, then turns it off and reports the loss', () => {
  const { backlog, eventsAt } = leader();
  const { retryForMs } = webhookLimits;
  expect(eventsAt(retryForMs)).toEqual([]);
  expect([2, 3, 4].map((ms) => eventsAt(retryForMs + ms))).toEqual([['webhookChanged'], ['webhookEventsLost'], []]);
  expect(backlog.encode()).toBeUndefined();
});

test('losses are reported at once, and then once a minute', () => {
  const { backlog, eventsAt } = leader();
  backlog.advance({ through: 1, isGivenUp: true });
  expect(eventsAt(10)).toEqual(['webhookEventsLost']);
  backlog.advance({ through: 2, isGivenUp: true });
  expect([eventsAt(60_009), eventsAt(60_010)]).toEqual([[], ['webhookEventsLost']]);
});
