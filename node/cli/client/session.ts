import { stateFolder } from '../local-cluster/home.ts';
import { ignoreStateFolder } from '../local-cluster/ignore-files.ts';
import { type Console, exitCodes, printError } from '../output/output.ts';
import { Client, type ClientOptions } from './client.ts';
import { withSuggestion } from './suggestion.ts';

/** Options of every command. */
export type Globals = ClientOptions & { json?: boolean };

/** One run of the command line: its console, its global options and its exit code. */
export class Session {
  readonly console: Console;
  exitCode: number = exitCodes.ok;
  readonly #globals: () => Globals;

  constructor(console: Console, globals: () => Globals) {
    this.console = console;
    this.#globals = globals;
  }

  get globals(): Globals {
    return this.#globals();
  }

  /** Runs a command and prints its error. */
  async run(work: (options: Globals) => Promise<void>): Promise<void> {
    const options = this.globals;
    try {
      // The project may have got a repository or a Dockerfile since the folder was made.
      for (const warning of await ignoreStateFolder(stateFolder())) this.console.err.write(`${warning}\n`);
      await work(options);
    } catch (error) {
      this.exitCode = printError(this.console, options.json, error);
    }
  }

  /** Runs a command that talks to the cluster. */
  async withClient(work: (client: Client, options: Globals) => Promise<void>): Promise<void> {
    await this.run(async (options) => {
      const client = await Client.open(options);
      try {
        await work(client, options);
      } catch (error) {
        throw await withSuggestion(client, error);
      }
    });
  }
}
