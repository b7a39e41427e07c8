/** The fixed part of the page's body, which the viewer fills in. It contains no recorded data. */
export const markup = `<header class="head">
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
