import { spawn } from 'node:child_process';

/** A program that has not failed by then is taken for a browser that stays open. */
const failsWithinMs = 1_500;

/** The program that shows an address on this machine's screen; undefined where there is no screen. */
function browserProgram({ BROWSER, DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION }: NodeJS.ProcessEnv): string | undefined {
  if (BROWSER) return BROWSER;
  if (process.platform === 'darwin') return SSH_CONNECTION ? undefined : 'open';
  return DISPLAY || WAYLAND_DISPLAY ? 'xdg-open' : undefined;
}

/** Shows an address in the user's browser. Resolves with whether there is one. */
export async function showInBrowser(url: string): Promise<boolean> {
  const program = browserProgram(process.env);
  if (program === undefined) return false;
  const child = spawn(program, [url], { stdio: 'ignore', detached: true });
  let timer: NodeJS.Timeout | undefined;
  const isShown = await new Promise<boolean>((resolve) => {
    timer = setTimeout(resolve, failsWithinMs, true);
    child.on('error', () => resolve(false)).on('exit', (code) => resolve(code === 0));
  });
  clearTimeout(timer);
  child.unref();
  return isShown;
}
