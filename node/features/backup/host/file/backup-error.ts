/**
 * Why bytes are no usable backup. `foreign`: not a backup, or parts of two. `newer`: of a later format. `torn`: the end
 * is missing. `altered`: a checksum does not match. `reordered`: a record is missing, doubled or misplaced. `aborted`:
 * the node that wrote the file gave up.
 */
export type BackupProblem =
  | 'foreign'
  | 'newer'
  | 'torn'
  | 'altered'
  | 'reordered'
  | 'aborted'
  | 'notEncrypted'
  | 'passphraseNeeded'
  | 'passphraseWrong';

const anotherCopy = 'Use another copy of the file, or another backup.';

const texts: Record<BackupProblem, [what: string, next: string]> = {
  foreign: ['The file is foreign', 'Name a file that "conclave backup" wrote.'],
  newer: ['The backup is of a newer format', 'Use the release that wrote it, or a later one.'],
  torn: ['The backup is torn', anotherCopy],
  altered: ['The backup is altered', anotherCopy],
  reordered: ['The backup is reordered', anotherCopy],
  aborted: ['The backup was aborted', 'Take another backup.'],
  notEncrypted: [
    'The backup is not encrypted',
    'If you expect that, leave out "--passphrase-file" and unset CONCLAVE_BACKUP_PASSPHRASE.',
  ],
  passphraseNeeded: ['The backup is encrypted', 'Give it with "--passphrase-file" or CONCLAVE_BACKUP_PASSPHRASE.'],
  passphraseWrong: ['The passphrase is wrong', 'Give the passphrase with which the backup was taken.'],
};

/** A file is no whole backup, or cannot be opened. */
export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly problem: BackupProblem;
  readonly detail: string;

  constructor(problem: BackupProblem, detail: string) {
    const [what, next] = texts[problem];
    super(`${what}: ${detail}. Nothing was changed. ${next}`);
    this.problem = problem;
    this.detail = detail;
  }
}
