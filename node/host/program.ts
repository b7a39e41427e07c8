import { readFileSync } from 'node:fs';
import { wireVersion } from '../kernel/interface/codec.ts';
import { logVersion } from '../kernel/model/settings.ts';
import type { Profile } from '../kernel/wire/message.ts';
import { recordVersion } from '../store/record.ts';

/** The newest formats that this program knows. The build writes them into `build.json`. */
export const formats = { wire: wireVersion, disk: recordVersion, log: logVersion };

const buildLength = 12;

/** What a node tells the others about its program. The version and the build are those of `build.json` beside it. */
export function ownProgram(): NonNullable<Profile['program']> {
  const { version = 'unbuilt', hash = '' } = readNote();
  return { version, build: hash.slice(0, buildLength), wire: formats.wire, disk: formats.disk };
}

function readNote(): { version?: string; hash?: string } {
  try {
    return JSON.parse(readFileSync(new URL('./build.json', import.meta.url), 'utf8'));
  } catch {
    return {};
  }
}
