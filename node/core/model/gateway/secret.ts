import type { NodeId } from '../../wire/message.ts';

export const secretsMax = 256;
export const secretBytesMax = 8 * 1024;
/** The number of nodes that one command gives a key to. */
export const copiesOfCommandMax = 256;
/** A secret becomes an environment variable. */
export const secretNamePattern = /^[A-Za-z_][A-Za-z0-9_]{0,127}$/;

export interface SecretName {
  name: string;
  /** Undefined: for all types. A secret for a type takes the place of the one for all. */
  agentType?: string | undefined;
}

export interface Secret extends SecretName {
  /** The id of its key; empty for a secret from a backup, which has no key. */
  key: string;
  /** The encrypted value, in base 64. */
  sealed: string;
  changedMs: number;
  /** A provider has or had it as its key, so no agent gets it. */
  isForProvider: boolean;
  /** It was put without naming agents, as a key before its provider is, so no agent gets it. */
  isHeldBack?: boolean | undefined;
}

/** A key that encrypts secrets (ADR 77). */
export interface SecretKey {
  id: string;
  /** The key, encrypted for the identity of each node. */
  copies: [node: NodeId, copy: string][];
  /** A node that is no member any more has had the key, so it encrypts no new secret. */
  isRetired?: boolean | undefined;
}

/** A secret as an entry node hands it to the leader. */
export interface SealedSecret extends SecretName {
  sealed: string;
  key: SecretKey;
  /** The request named no agents. A secret that agents get already stays theirs. */
  isHeldBack?: boolean | undefined;
}

export interface SecretView extends SecretName {
  changedMs: number;
  isForProvider: boolean;
  isHeldBack?: boolean | undefined;
  /** No member has its key. */
  isLost: boolean;
}

type Use = Partial<Pick<Secret, 'isForProvider' | 'isHeldBack'>>;

/** Whether agents get a secret as an environment variable. */
export const isVariable = ({ isForProvider, isHeldBack }: Use): boolean => isForProvider === false && !isHeldBack;

const argumentsOf = ({ name, agentType }: SecretName): string =>
  agentType === undefined ? name : `${name} --type ${agentType}`;

/** The commands that put and delete a secret, for messages. */
export const putCommand = (secret: SecretName & Use): string =>
  `conclave secret put ${argumentsOf(secret)}${secret.agentType === undefined && isVariable(secret) ? ' --all-types' : ''}`;
export const deleteCommand = (secret: SecretName): string => `conclave secret delete ${argumentsOf(secret)}`;
