/** Wraps a value so that each field that is read from it, at any depth, is added to `read`. */
function watched(value: unknown, path: string, read: Set<string>): unknown {
  if (typeof value !== 'object' || value === null) return value;
  return new Proxy(value, {
    get(target, key) {
      if (typeof key === 'symbol') return Reflect.get(target, key);
      read.add(`${path}/${key}`);
      return watched(Reflect.get(target, key), `${path}/${key}`, read);
    },
  });
}

function unread(value: unknown, path: string, read: ReadonlySet<string>): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, field]) =>
    read.has(`${path}/${key}`) ? unread(field, `${path}/${key}`, read) : [`${path}/${key}`],
  );
}

/**
 * Checks an object against the published schema of its kind, and throws if it differs. The schemas allow unknown fields,
 * which an API server refuses or drops. A validator reads every field that it knows, so those that it does not read are
 * unknown.
 */
export async function checkSchema(object: { apiVersion: string; kind: string }): Promise<void> {
  const { apiVersion, kind } = object;
  const { [kind]: model } = await import(/* @vite-ignore */ `kubernetes-models/${apiVersion}/${kind}`);
  const read = new Set<string>();
  model.prototype.validate.call(watched(object, '', read));
  const unknown = unread(object, '', read);
  if (unknown.length > 0) throw new Error(`${kind} has unknown fields: ${unknown.join(', ')}`);
}
