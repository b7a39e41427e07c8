/** Constructor of `WebAssembly.Memory`, which the types of Node lack. */
type MemoryClass = new (descriptor: { shared?: unknown }) => object;

/**
 * Removes from a thread what can share memory between threads. Shared memory belongs to no thread, so no memory limit
 * of a thread counts it. Must be called before an agent's module is loaded.
 */
export function refuseSharedMemory(): void {
  Reflect.deleteProperty(globalThis, 'SharedArrayBuffer');
  const assembly = (globalThis as unknown as { WebAssembly: { Memory: MemoryClass } }).WebAssembly;
  const Unshared: MemoryClass = new Proxy(assembly.Memory, {
    construct(target, [descriptor], newTarget) {
      if (descriptor?.shared) throw new TypeError('an agent has no shared memory');
      return Reflect.construct(target, [descriptor], newTarget === Unshared ? target : newTarget);
    },
  });
  Object.defineProperty(assembly.Memory.prototype, 'constructor', { value: Unshared });
  Object.defineProperty(assembly, 'Memory', { value: Unshared });
}
