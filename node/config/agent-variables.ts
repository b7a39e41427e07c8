import { readFile } from 'node:fs/promises';
import { parseEnv } from 'node:util';
import { fileText, isGarbled, withLineFeeds } from '../lib/file-text.ts';
import { agentSettings } from './settings.ts';

const bytesMax = 64 * 1024;

/**
 * Reads the environment variables for agents on this node, such as keys of services, from a file with one `NAME=value`
 * per line. Throws `EnvironmentError`, whose message contains no value except that of TZ.
 */
export async function readAgentVariables(file: string | undefined): Promise<Record<string, string>> {
  if (file === undefined) return {};
  const wrong = agentSettings.agentVariablesFile.invalid;
  let bytes: Buffer;
  try {
    bytes = await readFile(file);
  } catch (error) {
    throw wrong(`names a file that cannot be read (${(error as Error).message})`);
  }
  if (bytes.byteLength > bytesMax) throw wrong(`names a file of more than ${bytesMax} bytes`);
  // `parseEnv` takes the next line for the value when only blanks follow the equals sign.
  const text = withLineFeeds(fileText(bytes)).replace(/=[ \t]+$/gm, '=');
  const variables = parseEnv(text) as Record<string, string>;
  const garbled = Object.keys(variables).find((name) => isGarbled(name + variables[name]));
  if (garbled !== undefined)
    throw wrong(`names a file that is not UTF-8, as the variable ${garbled} shows: save it as UTF-8`);
  const zone = variables['TZ'] ?? '';
  if (!isTimeZone(zone)) throw wrong(`has TZ=${zone}, which is no time zone that is known here`);
  return variables;
}

/**
 * Whether the time zone is known; agents would silently get UTC otherwise. POSIX rules, which contain digits, are not
 * checked.
 */
function isTimeZone(name: string): boolean {
  if (name === '' || /\d/.test(name)) return true;
  try {
    return new Intl.DateTimeFormat('en', { timeZone: name }).format(0) !== '';
  } catch {
    return false;
  }
}
