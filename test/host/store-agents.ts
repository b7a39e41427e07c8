// A keeper's task is a list of calls to its store, and its result has the answers of the reads.

const keeper = `{
  init({ agent, store }) {
    store.put('born', agent);
    return {};
  },
  async handle(state, calls, { store }) {
    const result = [];
    const shown = (value) => (value === undefined ? 'none' : value instanceof Uint8Array ? value.length + ' bytes' : value);
    for (const [call, first, second] of calls) {
      if (call === 'throw') throw new Error(first);
      else if (call === 'get') result.push(shown(await store.get(first)));
      else if (call === 'list') result.push((await store.list(first)).map(({ key, value }) => [key, shown(value)]));
      else if (call === 'count') result.push((await store.list(first)).length);
      else if (call === 'putBytes') store.put(first, new Uint8Array(second));
      else if (call === 'fill') for (let n = 0; n < first; n++) store.put(['n', n + (second ?? 0)], n);
      else store[call](first, second);
    }
    return { state, result };
  },
  async migrate(state, { to, store }) {
    store.put('migrated', [(await store.list()).length, to]);
    return state;
  },
  async rollback(state, { to, store }) {
    store.put('rolledBack', [(await store.list()).length, to]);
    return state;
  },
}`;

export const keeperModule = `export default ${keeper};`;
export const keeperScript = `var conclaveAgent = { default: ${keeper} };`;

/** The same code behind JSON-RPC, for Node as an interpreter or in a container. */
export const keeperProgram = `
const keeper = ${keeper};
const say = (message) => process.stdout.write(JSON.stringify({ jsonrpc: '2.0', ...message }) + '\\n');
const waiting = new Map();
let calls = 0;
const storeOf = (request) => {
  const tell = (method, params, id) => say({ id, method: 'store.' + method, params: { request, ...params } });
  const ask = (method, params) => new Promise((resolve, reject) => {
    waiting.set(++calls, ({ result, error }) => (error ? reject(new Error(error.message)) : resolve(result)));
    tell(method, params, calls);
  });
  const valueOf = (row) => (row.bytes === undefined ? row.value : Buffer.from(row.bytes, 'base64'));
  return {
    get: async (key) => { const row = await ask('get', { key }); return row === null ? undefined : valueOf(row); },
    async list({ ...options } = {}) {
      for (const all = []; ; ) {
        const { rows, more } = await ask('list', options);
        all.push(...rows.map((row) => ({ key: row.key, value: valueOf(row) })));
        if (!more) return all;
        options.after = rows.at(-1).key;
        options.limit &&= options.limit - rows.length;
      }
    },
    put(key, value) {
      if (!(value instanceof Uint8Array)) return tell('put', { key, value });
      for (let at = 0; at < value.length; at += 2 ** 20) tell('part', { bytes: Buffer.from(value.subarray(at, at + 2 ** 20)).toString('base64') });
      tell('put', { key, parts: 'bytes' });
    },
    delete: (key) => tell('delete', { key }),
    deleteRange: (range) => tell('deleteRange', range),
  };
};
require('node:readline').createInterface({ input: process.stdin }).on('line', async (line) => {
  const message = JSON.parse(line);
  const { id, method, params } = message;
  if (method === undefined) return waiting.get(id)(message);
  const store = storeOf(id);
  try {
    if (method === 'describe') say({ id, result: { protocol: 1, state: 'json', migrate: true, rollback: true, store: true } });
    else if (method === 'init') say({ id, result: { state: keeper.init({ ...params.context, store }) } });
    else if (method === 'handle') say({ id, result: await keeper.handle({}, params.task, { store }) });
    else if (method === 'rollback' || method === 'migrate') say({ id, result: { state: await keeper[method]({}, { ...params, store }) } });
    else if (id !== undefined) say({ id, result: { state: {} } });
  } catch (error) {
    say({ id, error: { code: 1, message: error.message } });
  }
});`;

/** The class `Keeper` in Python. */
export const keeperInPython = `
from conclave_agent import Agent

def shown(value):
    return f"{len(value)} bytes" if isinstance(value, bytes) else value

class Keeper(Agent):
    def init(self):
        self.store.put("born", self.context["agent"])
        return {}

    def handle(self, calls):
        store, result = self.store, []
        for call, first, *rest in calls:
            if call == "throw":
                raise ValueError(first)
            elif call == "get":
                result.append(shown(store.get(first, "none")))
            elif call == "list":
                result.append([[key, shown(value)] for key, value in store.list(**first)])
            elif call == "count":
                result.append(len(store.list(**first)))
            elif call == "putBytes":
                store.put(first, bytes(rest[0]))
            elif call == "fill":
                for n in range(first):
                    store.put(("n", n), n)
            elif call == "deleteRange":
                store.delete_range(**first)
            else:
                getattr(store, call)(first, *rest)
        return result

    def migrate(self, kept, versions):
        self.store.put("migrated", [len(self.store.list()), versions["to"]])
        return kept

    def rollback(self, state, versions):
        self.store.put("rolledBack", [len(self.store.list()), versions["to"]])
        return state
`;
