import { createHash } from 'node:crypto';
import { basics, colours } from '../../timeline/style.ts';
import type { Recording } from '../run/recording.ts';

/** The fixed part of the page's body, which the viewer fills in. It contains no recorded data. */
const markup = `<header class="head">
  <section id="verdict" class="verdict" aria-label="Verdict">
    <h1>A simulated run</h1>
    <noscript>
      <p>This page draws its picture with the script that it contains. Scripts are off in this browser.</p>
    </noscript>
  </section>
  <section class="again" aria-label="The run">
    <div class="command">
      <span>Run it again</span>
      <code id="command"></code>
      <button type="button" id="copy">Copy</button>
      <span id="copied" role="status"></span>
    </div>
    <dl id="counts" class="counts"></dl>
    <p id="omitted" class="omitted" hidden></p>
  </section>
</header>
<main id="timeline"></main>
`;

const page = `
:root { color-scheme: light dark; ${colours} }
html { height: 100%; }
body { margin: 0; min-height: 100%; background: var(--page); color: var(--ink); font: 14px/1.45 system-ui, sans-serif;
  -webkit-text-size-adjust: 100%; }
main { padding: 12px 16px 16px; }`;

const head = `
.head { display: grid; grid-template-columns: minmax(0, 1fr) minmax(0, 1fr); gap: 12px; padding: 12px 16px 0; }
.verdict { display: flex; flex-direction: column; justify-content: center; border: 1px solid var(--line);
  border-left-width: 5px; border-radius: 8px; padding: 10px 14px;
  background: var(--surface); overflow-wrap: anywhere; min-width: 0; }
.verdict.good { border-color: var(--good); background: var(--good-page); }
.verdict.bad { border-color: var(--bad); background: var(--bad-page); }
.verdict h1 { display: flex; flex-wrap: wrap; align-items: center; gap: 2px 8px; }
.verdict.good h1 { color: var(--good); } .verdict.bad h1 { color: var(--bad); }
.seal { width: 20px; height: 20px; } .good .seal { fill: var(--good); } .bad .seal { fill: var(--bad); }
.checker { font-size: 13px; font-weight: 600; }
.evidence { margin-top: 6px; max-height: 95px; overflow: auto; scrollbar-width: thin; white-space: pre-wrap;
  color: var(--bad); }
.again { display: flex; flex-direction: column; justify-content: center; gap: 8px; min-width: 0; }
.command > span:first-child, .counts dt { color: var(--muted); }
.command { display: flex; align-items: center; gap: 8px; min-width: 0; }
.command > span { white-space: nowrap; }
.command code { flex: 0 1 auto; min-width: 0; max-height: 76px; overflow-y: auto; overflow-wrap: anywhere;
  padding: 5px 10px; background: var(--surface);
  border: 1px solid var(--line); border-radius: 6px; scrollbar-width: thin; }
.command code span { display: inline-block; max-width: 100%; }
.command #copied { color: var(--good); }
.counts { display: flex; flex-wrap: wrap; gap: 2px 18px; }
.counts div { display: flex; gap: 6px; align-items: baseline; min-width: 0; overflow-wrap: anywhere; }
.counts dt { min-width: 2.2em; } .counts dd { font-weight: 600; }
.counts dd { font-variant-numeric: tabular-nums; }
.omitted { color: var(--muted); font-size: 13px; }`;

/** On wide screens, the page fits the window. On narrow ones, it is one column that scrolls as a whole. */
const widths = `
@media (min-width: 900px) and (min-height: 560px) {
  body { height: 100dvh; display: flex; flex-direction: column; }
  main { flex: 1; min-height: 0; }
}
@media (max-width: 899px) {
  .head { grid-template-columns: minmax(0, 1fr); } .again { gap: 6px; }
}
@media (max-width: 560px) {
  .head { padding: 10px 10px 0; } main { padding: 10px; }
  .command { flex-wrap: wrap; } .command > span:first-child { width: 100%; } .command code { flex: 1 1 0; }
}`;

/** The style sheet of the report page around the timeline, which brings its own. */
const style = [page, basics, head, widths].join('\n').trim();

/** Escapes text between tags. */
const escapeText = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

/**
 * Escapes JSON so that no HTML parser finds a tag or the start of a comment in it. A JSON parser reads the same
 * value.
 */
const embed = (value: unknown): string => JSON.stringify(value).replaceAll('<', '\\u003c');

/**
 * Escapes a script. Inside a string or a regular expression, `<\/` means the same as `</` but does not end the
 * element; the same holds for comments.
 */
const embedScript = (script: string): string => script.replace(/<(?=\/script)/gi, '<\\').replaceAll('<!--', '<\\!--');

/** The source expression of an inline script or style for a content security policy: the SHA-256 of its exact text. */
const sourceOf = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

/**
 * Returns a recording as one self-contained HTML page. The page loads nothing, and runs no script but `viewer`, the
 * text of dist/report-viewer.js. The recorded data is embedded as data, never as markup.
 */
export function reportPage(recording: Recording, viewer: string): string {
  const script = embedScript(viewer);
  const policy = [
    "default-src 'none'",
    `script-src ${sourceOf(script)}`,
    `style-src ${sourceOf(style)}`,
    "base-uri 'none'",
    "form-action 'none'",
  ].join('; ');
  const { ok } = recording.verdict;
  const title = `${ok ? 'Every promise held' : 'A promise was broken'}: seed ${recording.seed}`;
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="referrer" content="no-referrer">
<title>${escapeText(title)}</title>
<style>${style}</style>
</head>
<body>
${markup}<script type="application/json" id="recording">${embed(recording)}</script>
<script>${script}</script>
</body>
</html>
`;
}
