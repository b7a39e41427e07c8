import { logIn, tokenRefusal } from './client/token.ts';
import { sentence } from './parts/format.ts';

/** The token in pasted text: alone, as in a header, or in the address from `conclave open --print`. */
const pasted = String.raw`\s*(?:[Bb]earer\s+|\S*#token=)?([\w.\-]+)\s*`;

/** What to do without a valid token. */
export function LogIn() {
  const onSubmit = (event: SubmitEvent): void => {
    event.preventDefault();
    const text = String(new FormData(event.target as HTMLFormElement).get('token'));
    logIn(new RegExp(`^${pasted}$`).exec(text)?.[1] ?? text);
  };
  return (
    <section class="card stack log-in" aria-labelledby="log-in">
      <h2 id="log-in">This page needs a token</h2>
      {tokenRefusal.value && (
        <p class="note warn" role="alert">
          {sentence(tokenRefusal.value)}
        </p>
      )}
      <p>Run this where the cluster was started. It opens the page with a token that is valid for an hour.</p>
      <pre>npx conclave open</pre>
      <form class="stack tight" onSubmit={onSubmit}>
        <label for="token">
          Or paste a token from <code>npx conclave token</code>. Only this tab keeps it.
        </label>
        <div class="row">
          <input
            id="token"
            name="token"
            class="search"
            type="password"
            autocomplete="off"
            required
            pattern={pasted}
            title="A token, or the address that conclave open --print gives"
          />
          <button type="submit" class="primary">
            Log in
          </button>
        </div>
      </form>
    </section>
  );
}
