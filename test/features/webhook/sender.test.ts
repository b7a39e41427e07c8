import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { WebhookBacklog, webhookLimits } from '../../../node/features/webhook/backlog.ts';
import { WebhookSender } from '../../../node/features/webhook/host/sender.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';

/** A sender with the real backlog, in a time that only its pauses advance. */
class Stage {
  readonly backlog = new WebhookBacklog();
  readonly attempts: { index: number; atMs: number }[] = [];
  readonly failing: string[] = [];
  nowMs = 1;
  isLeader = true;
  /** Number of the next records of progress that the log refuses. */
  refusals = 0;
  accepts = (_index: number): boolean => true;
  readonly #sender = new WebhookSender({
    isLeader: () => this.isLeader,
    ask: async (progress) => {
      if (progress.through > 0 && this.refusals-- > 0) return refusal(errors.leaderUnknown({}));
      this.backlog.advance(progress);
      return { ok: true, result: { cluster: 'c', events: this.backlog.first(webhookLimits.batchMax) } };
    },
    deliver: async (_cluster, { index }) => {
      this.attempts.push({ index, atMs: this.nowMs });
      return this.accepts(index) ? undefined : 'status 500';
    },
    onFailing: (reason) => this.failing.push(reason),
    nowMs: () => this.nowMs,
    pause: async (ms) => void (this.nowMs += ms),
  });

  /** Adds events, and lets the sender do all that it can. */
  async happen(...indexes: number[]): Promise<void> {
    this.backlog.setLevel('info');
    for (const index of indexes) {
      const report = { index, atMs: this.nowMs, kind: 'agentPlaced', text: '', details: {} };
      this.backlog.add(report, 'info');
      this.#sender.onReport(report);
    }
    await nextTurn();
  }

  get sent(): number[] {
    return this.attempts.map(({ index }) => index);
  }
}

test('more events than one batch are sent once each, in order', async () => {
  const stage = new Stage();
  const indexes = Array.from({ length: 250 }, (_, at) => at + 1);
  await stage.happen(...indexes);
  await stage.happen(251);
  expect(stage.sent).toEqual([...indexes, 251]);
  expect(stage.backlog.size).toBe(0);
});

test('a refused event is retried with growing pauses for a day, then given up, and the next one follows', async () => {
  const stage = new Stage();
  stage.accepts = (index) => index !== 2;
  await stage.happen(1, 2, 3);
  const times = stage.attempts.filter(({ index }) => index === 2).map(({ atMs }) => atMs);
  const pausesS = times.slice(1).map((atMs, at) => (atMs - (times[at] ?? 0)) / 1_000);
  expect(pausesS.slice(0, 11)).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
  expect(times.filter((atMs) => atMs > webhookLimits.retryForMs)).toHaveLength(1);
  expect(stage.sent).toEqual([1, ...times.map(() => 2), 3]);
  expect(stage.backlog.takeLoss()).toEqual({ expired: 1, displaced: 0, firstIndex: 2, lastIndex: 2 });
  expect(stage.failing).toEqual(['status 500']);
});

test('progress that the log refused is recorded later, and nothing is sent again', async () => {
  const stage = new Stage();
  stage.refusals = 2;
  await stage.happen(1, 2);
  expect([stage.sent, stage.backlog.size]).toEqual([[1, 2], 0]);
});

test('a node stops sending when it no longer leads, and leaves the backlog to the next leader', async () => {
  const stage = new Stage();
  stage.accepts = () => !(stage.isLeader = false);
  await stage.happen(1, 2);
  await stage.happen(3);
  expect([stage.sent, stage.backlog.size]).toEqual([[1], 3]);
});
