import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { reportPage } from '../../../sim/report/page.ts';
import { stretchBefore, violationMsOf } from '../../../sim/report/run-history.ts';
import type { RecordedEvent, Recording } from '../../../sim/run/recording.ts';
import { recordingFixture } from './recording-fixture.ts';

const viewer = 'document.title;';
const hostile = '</script><script>alert(1)</script><!-- <img src=x onerror=alert(2)> &amp; \u2028"';

/** A recording in which every text of a run is an injection. */
function hostileRecording(): Recording {
  const recording = recordingFixture();
  const [first, ...others] = recording.events;
  return {
    ...recording,
    seed: hostile,
    command: hostile,
    nodes: [{ id: hostile, joinedMs: 0 }, ...recording.nodes],
    agents: [hostile],
    verdict: { ok: false, summary: hostile, checker: hostile, evidence: hostile },
    counts: { [hostile]: 1 },
    events: [{ ...(first as RecordedEvent), node: hostile, text: hostile, details: { [hostile]: hostile } }, ...others],
    spans: [{ fromMs: 0, toMs: 9, kind: 'agent', node: hostile, agent: hostile, text: hostile }],
    traffic: [{ atMs: 0, from: hostile, to: hostile, type: hostile, sent: 1, lost: 0 }],
  };
}

/** Texts of the elements of a type, as an HTML parser finds them: a script ends at the first `</script`. */
const contentsOf = (page: string, tag: string): { attributes: string; text: string }[] =>
  [...page.matchAll(new RegExp(`<${tag}([^>]*)>(.*?)</${tag}`, 'gis'))].map(([, attributes = '', text = '']) => ({
    attributes,
    text,
  }));

function dataOf(page: string): unknown {
  const data = contentsOf(page, 'script').find(({ attributes }) => attributes.includes('application/json'));
  return JSON.parse(data?.text ?? '');
}

describe('the report page', () => {
  test('the page contains the recording as data that reads back equal', () => {
    for (const recording of [recordingFixture(), recordingFixture({ broken: true }), hostileRecording()]) {
      expect(dataOf(reportPage(recording, viewer))).toEqual(recording);
    }
  });

  test('recorded texts do not become markup', () => {
    const page = reportPage(hostileRecording(), viewer);
    expect(contentsOf(page, 'script').map(({ text }) => text.includes('alert('))).toEqual([true, false]);
    expect(page.match(/<script/g)).toHaveLength(2);
    expect(page).not.toContain('<img');
    expect(page).not.toContain('<!--');
    expect(contentsOf(page, 'title')[0]?.text).not.toMatch(/<|>/);
  });

  test('recorded texts cannot end the script', () => {
    const page = reportPage(recordingFixture(), `const a = '</script>', b = '</SCRIPT >', c = '<!--';`);
    const script = contentsOf(page, 'script').at(-1)?.text;
    expect(script).toBe(`const a = '<\\/script>', b = '<\\/SCRIPT >', c = '<\\!--';`);
  });

  test('the page allows only its own script and style, by their hashes', () => {
    const page = reportPage(hostileRecording(), viewer);
    const policy = /Content-Security-Policy" content="([^"]+)"/.exec(page)?.[1] ?? '';
    const hashOf = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
    expect(policy).toContain("default-src 'none'");
    expect(policy).toContain(`script-src ${hashOf(contentsOf(page, 'script').at(-1)?.text ?? '')};`);
    expect(policy).toContain(`style-src ${hashOf(contentsOf(page, 'style')[0]?.text ?? '')};`);
    expect(policy).not.toContain('unsafe');
  });

  test('the page loads nothing', () => {
    const page = reportPage(recordingFixture({ broken: true }), viewer);
    expect(page).not.toMatch(/https?:\/\//i);
    expect(page).not.toMatch(/\s(src|srcset|href|action|data|poster)\s*=|@import|url\(/i);
  });

  test('the same recording gives the same page', () => {
    const settings = { seed: 'again', broken: true };
    expect(reportPage(recordingFixture(settings), viewer)).toBe(reportPage(recordingFixture(settings), viewer));
  });
});

describe('a violated guarantee', () => {
  test('the violation is at its event, else at the end of the run, else nowhere', () => {
    const broken = recordingFixture({ broken: true });
    expect(violationMsOf(broken)).toBe(broken.durationMs);
    expect(violationMsOf({ ...broken, events: [] })).toBe(broken.durationMs);
    expect(violationMsOf(recordingFixture())).toBeUndefined();
  });

  test('the violation is shown with what came before it', () => {
    const { fromMs, toMs } = stretchBefore(100_000, 200_000);
    expect(100_000 - fromMs).toBeGreaterThan(4 * (toMs - 100_000));
    expect(toMs).toBeGreaterThan(100_000);
  });
});
