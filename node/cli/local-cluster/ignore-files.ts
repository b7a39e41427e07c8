import { existsSync } from 'node:fs';
import { appendFile, readdir, readFile, rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

/** The folder in a project that has the state directories of clusters. */
export const stateFolderName = '.conclave';

const comment = '# Conclave keeps the keys of clusters here.';

/**
 * Makes git and Docker builds leave out a folder `.conclave`. Does nothing for a folder that is missing or has another
 * name, which may have the user's own files. Never rejects: returns a warning for each file that could not be written.
 */
export async function ignoreStateFolder(folder: string): Promise<string[]> {
  if (basename(folder) !== stateFolderName || !existsSync(folder)) return [];
  const rules = [
    { file: join(folder, '.gitignore'), rule: '*' },
    ...(await dockerIgnoreFiles(dirname(folder))).map((file) => ({ file, rule: `**/${stateFolderName}` })),
  ];
  const warnings: string[] = [];
  for (const { file, rule } of rules) {
    await appendRule(file, rule).catch(({ code }: NodeJS.ErrnoException) =>
      warnings.push(
        `${file} cannot be written (${code}). Add the line "${rule}" to it, or the keys in ${folder} may be copied.`,
      ),
    );
  }
  return warnings;
}

/** Removes a folder `.conclave` that has nothing but its ignore file. */
export async function removeEmptyStateFolder(folder: string): Promise<void> {
  if (basename(folder) !== stateFolderName) return;
  const names = await readdir(folder).catch(() => undefined);
  if (!names?.every((name) => name === '.gitignore')) return;
  await rm(join(folder, '.gitignore'), { force: true });
  // Another command may have begun a cluster here meanwhile.
  await rmdir(folder).catch(() => ignoreStateFolder(folder));
}

/**
 * Docker reads no ignore file inside an ignored folder, only the one at the root of the build context. That root may be
 * the project, whose Dockerfile may come later, or a folder above it in the same repository that has Docker's files.
 */
async function dockerIgnoreFiles(project: string): Promise<string[]> {
  const files = new Set([join(project, '.dockerignore')]);
  for (const folder of foldersUpToRepository(project)) {
    for (const name of await readdir(folder).catch((): string[] => [])) {
      if (/^(Docker|Container)file|\.Dockerfile$|^(docker-)?compose\.ya?ml$/.test(name))
        files.add(join(folder, '.dockerignore'));
      // `<Dockerfile>.dockerignore` and Podman's `.containerignore` take the place of `.dockerignore`.
      if (/\.(docker|container)ignore$/.test(name)) files.add(join(folder, name));
    }
  }
  return [...files];
}

/** Only the project itself if it is in no git repository. */
function foldersUpToRepository(project: string): string[] {
  const folders: string[] = [];
  for (let folder = project; folder !== dirname(folder); folder = dirname(folder)) {
    folders.push(folder);
    if (existsSync(join(folder, '.git'))) return folders;
  }
  return [project];
}

/** Only appends, so the user's lines stay as they are. The last matching line wins, so the rule has to follow all exceptions. */
async function appendRule(file: string, rule: string): Promise<void> {
  const text = existsSync(file) ? await readFile(file, 'utf8') : '';
  const lines = text.split('\n').map((line) => line.trim());
  if (lines.lastIndexOf(rule) > lines.findLastIndex((line) => line.startsWith('!'))) return;
  await appendFile(file, `${text === '' || text.endsWith('\n') ? '' : '\n'}${comment}\n${rule}\n`);
}
