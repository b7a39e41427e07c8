import { firstAbi } from './landlock.ts';

/** Numbers of the system calls, and the `AUDIT_ARCH_` value that they belong to. */
const architectures = {
  x64: {
    audit: 0xc000003e,
    open: 2,
    openat: 257,
    socket: 41,
    socketpair: 53,
    kill: 62,
    truncate: 76,
    ptrace: 101,
    keyctl: 250,
    prlimit: 302,
    readMemory: 310,
  },
  arm64: {
    audit: 0xc00000b7,
    open: undefined,
    openat: 56,
    socket: 198,
    socketpair: 199,
    kill: 129,
    truncate: 45,
    ptrace: 117,
    keyctl: 219,
    prlimit: 261,
    readMemory: 270,
  },
};
const ioUringSetup = 425;
const openat2 = 437;
const pidfdGetfd = 438;
/** Calls of the x32 ABI have this bit, and would pass every comparison below. */
const x32Bit = 0x40000000;
const unixFamily = 1;
const socketTypeMask = 0xf;
/** `SOCK_STREAM` and `SOCK_SEQPACKET`. One of a pair of datagram sockets could send to any other. */
const connectedTypes = [1, 5];
/** `O_TRUNC` and `O_ACCMODE` */
const truncates = 0o1000;
const accessMode = 3;

/** An instruction of classic BPF: code, the jumps if true and if false, operand. */
type Instruction = [code: number, ifTrue: number, ifFalse: number, operand: number];

/** Offsets in struct seccomp_data. */
const offsets = { call: 0, architecture: 4, firstArgument: 16 };
const load = (offset: number): Instruction => [0x20, 0, 0, offset];
const ifEqual = (value: number, ifTrue: number, ifFalse: number): Instruction => [0x15, ifTrue, ifFalse, value >>> 0];
const ifAtLeast = (value: number, ifTrue: number, ifFalse: number): Instruction => [0x35, ifTrue, ifFalse, value];
const and = (mask: number): Instruction => [0x54, 0, 0, mask];
const allow: Instruction = [0x06, 0, 0, 0x7fff0000];
const fail = (errno: number): Instruction => [0x06, 0, 0, 0x00050000 | errno];
const notPermitted = fail(1);
const denied = fail(13);
const unknown = fail(38);

/** Lets `verdict`, which must end in a return, decide about this call. */
const on = (call: number, ...verdict: Instruction[]): Instruction[] => [ifEqual(call, 0, verdict.length), ...verdict];

/** Loads these bits of the lower half of an argument. */
const argument = (at: number, mask = 0xffffffff): Instruction[] => [load(offsets.firstArgument + 8 * at), and(mask)];

const among = (values: number[], ifAmong: Instruction, otherwise: Instruction): Instruction[] => [
  ...values.flatMap((value) => on(value, ifAmong)),
  otherwise,
];

/** `O_TRUNC` also empties a file that is opened for reading, or with mode 3 for nothing, which needs no right at all. */
const truncatingOnlyToWrite = (call: number | undefined, flagsAt: number): Instruction[] =>
  call === undefined
    ? []
    : on(
        call,
        ...argument(flagsAt, truncates | accessMode),
        ...among([truncates, truncates | accessMode], denied, allow),
      );

/** Whether there is a filter for this machine. */
export const hasFilter = process.arch in architectures;

/**
 * A seccomp filter for what Landlock of this ABI leaves open; ABI 0 is no Landlock. `nodePid`: the node, if the
 * confined process can see it. A filter cannot read a path, so before ABI 9 it refuses all UNIX sockets but connected pairs.
 */
export function filterFor(abi: number, nodePid: number | undefined): Buffer {
  const calls = architectures[process.arch as keyof typeof architectures];
  const before = (first: number, ...rules: Instruction[][]): Instruction[] => (abi < first ? rules.flat() : []);
  const targets = nodePid === undefined ? [] : [nodePid, -nodePid, -1];
  const program = [
    load(offsets.architecture),
    ifEqual(calls.audit, 1, 0),
    unknown,
    load(offsets.call),
    ifAtLeast(x32Bit, 0, 1),
    unknown,
    // With a lower limit of processor time, the kernel would send the signal that the caller may not send.
    ...on(calls.prlimit, ...argument(0), ...among([0], allow, notPermitted)),
    // The keyrings of the node's user are no files.
    ...on(calls.keyctl, notPermitted),
    ...before(
      firstAbi.unixSockets,
      on(calls.socket, ...argument(0), ...among([unixFamily], denied, allow)),
      on(calls.socketpair, ...argument(1, socketTypeMask), ...among(connectedTypes, allow, denied)),
      // A ring makes sockets without the call above.
      on(ioUringSetup, unknown),
    ),
    ...before(firstAbi.signals, on(calls.kill, ...argument(0), ...among(targets, notPermitted, allow))),
    ...before(
      firstAbi.truncate,
      on(calls.truncate, denied),
      truncatingOnlyToWrite(calls.open, 1),
      truncatingOnlyToWrite(calls.openat, 2),
      // Its flags are behind a pointer, which a filter cannot follow.
      on(openat2, unknown),
    ),
    // `process_vm_writev` follows `process_vm_readv`.
    ...before(
      1,
      ...[calls.ptrace, calls.readMemory, calls.readMemory + 1, pidfdGetfd].map((call) => on(call, notPermitted)),
    ),
    allow,
  ];
  const bytes = Buffer.alloc(8 * program.length);
  for (const [at, [code, ifTrue, ifFalse, operand]] of program.entries()) {
    bytes.writeUInt16LE(code, 8 * at);
    bytes.writeUInt8(ifTrue, 8 * at + 2);
    bytes.writeUInt8(ifFalse, 8 * at + 3);
    bytes.writeUInt32LE(operand, 8 * at + 4);
  }
  return bytes;
}
