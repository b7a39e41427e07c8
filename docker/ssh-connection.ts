import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { Agent } from 'node:http';
import { Duplex } from 'node:stream';

const connectTimeoutS = 10;
const connectionsMax = 4;
/** Length of the output of `ssh` that is kept for an error message, characters. */
const errorTextMax = 2_000;

/**
 * Returns the arguments of `ssh` for an `ssh://` address, before the remote command. The host cannot be taken for an
 * option.
 */
export function sshArguments(host: string, ...options: string[]): string[] {
  const { username, hostname, port } = new URL(host);
  return [
    ...(username === '' ? [] : ['-l', decodeURIComponent(username)]),
    ...(port === '' ? [] : ['-p', port]),
    ...options,
    '--',
    hostname,
  ];
}

/** Returns the remote command that connects to the engine of the other machine, as `docker` does with `ssh://`. */
function remoteCommand(host: string): string[] {
  const { pathname } = new URL(host);
  const socket = pathname === '' || pathname === '/' ? [] : ['--host', `unix://${pathname}`];
  return ['docker', ...socket, 'system', 'dial-stdio'];
}

/**
 * Connects to a Docker engine over the user's own `ssh`, so that their keys, known hosts and settings apply.
 * Connections are reused for later requests, because each takes a moment to set up.
 */
export class SshAgent extends Agent {
  readonly #host: string;

  /** `host`: an address such as `ssh://user@host:port`. */
  constructor(host: string) {
    super({ keepAlive: true, maxSockets: connectionsMax });
    this.#host = host;
  }

  override createConnection(): Duplex {
    const options = ['-T', '-o', `ConnectTimeout=${connectTimeoutS}`];
    return new SshConnection([...sshArguments(this.#host, ...options), ...remoteCommand(this.#host)]);
  }
}

/** Wraps the input and output of a process as one connection, with the socket methods that HTTP calls. */
class SshConnection extends Duplex {
  readonly #process: ChildProcessWithoutNullStreams;
  #errorText = '';

  constructor(args: readonly string[]) {
    super();
    const process = spawn('ssh', args, { stdio: 'pipe' });
    this.#process = process;
    process.once('error', (error) => this.destroy(new Error(`"ssh" cannot be started: ${error.message}`)));
    // The exit of the process says more than a broken pipe.
    process.stdin.on('error', () => {});
    process.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#errorText = `${this.#errorText}${text}`.slice(-errorTextMax);
    });
    process.stdout.on('data', (data) => {
      if (!this.push(data)) process.stdout.pause();
    });
    process.once('close', (code) => {
      if (code === 0) this.push(null);
      else this.destroy(new Error(`ssh: ${this.#errorText.trim() || `it ended with code ${code}`}`));
    });
  }

  override _read(): void {
    this.#process.stdout.resume();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#process.stdin.write(chunk, done);
  }

  override _final(done: () => void): void {
    this.#process.stdin.end(done);
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#process.kill();
    done(error);
  }

  /** Keeps an idle connection from preventing this program's exit. */
  unref(): this {
    return this.#refer('unref');
  }

  ref(): this {
    return this.#refer('ref');
  }

  #refer(how: 'ref' | 'unref'): this {
    this.#process[how]();
    for (const pipe of [this.#process.stdin, this.#process.stdout, this.#process.stderr]) {
      (pipe as unknown as { ref(): void; unref(): void })[how]();
    }
    return this;
  }

  setTimeout(): this {
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }
}
