/** An argument of a system call: a number, or the address of a buffer's bytes. */
type Argument = number | bigint | Buffer;

/** Calls a function of the C library. Throws an error with the system's `code` if the function returns -1. */
export type CallLibc = (name: string, ...args: Argument[]) => number;

/**
 * Opens the C library of this process on Linux, whose calling conventions pass every integer and address alike, also
 * to variadic functions. Throws if this build of Node has no `node:ffi`.
 */
export function openLibc(): CallLibc {
  const ffi = loadFfi();
  const library = new ffi.DynamicLibrary(null);
  const errnoAt = library.getFunction('__errno_location', { arguments: [], return: 'pointer' })();
  const signature = { arguments: ['int64', 'int64', 'int64', 'int64', 'int64'], return: 'int32' } as const;
  return (name, ...args) => {
    const [a = 0n, b = 0n, c = 0n, d = 0n, e = 0n] = args.map((arg) =>
      Buffer.isBuffer(arg) ? ffi.getRawPointer(arg) : BigInt(arg),
    );
    const result = library.getFunction(name, signature)(a, b, c, d, e);
    if (result !== -1) return result;
    const errno = ffi.getInt32(errnoAt);
    // An `import` of the module would open the launcher's error stream, which the next program then finds non-blocking.
    const code = process.getBuiltinModule('node:util').getSystemErrorName(-errno);
    throw Object.assign(new Error(`${name}(${args[0]}) failed with ${code}`), { code });
  };
}

/** Loads the module without its warning, which would be a line of plain text in the node's log of JSON. */
function loadFfi(): typeof import('node:ffi') {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const ffi = process.getBuiltinModule('node:ffi');
    if (ffi !== undefined) return ffi;
    throw new Error(
      `this build of Node ${process.version} has no node:ffi, so it cannot confine agents. Use the latest release from nodejs.org`,
    );
  } finally {
    process.emitWarning = emitWarning;
  }
}
