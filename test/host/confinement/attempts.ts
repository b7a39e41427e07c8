/** What a program tries, and on which path, socket or pid. The name of an abstract socket begins with a zero byte. */
export type Attempt = [
  verb: 'read' | 'open' | 'list' | 'write' | 'connect' | 'signal' | 'limit',
  target: string | number,
];

/** By the name of each attempt: `reached`, or the code of the system's error. */
export type Outcomes = Record<string, string>;

/** An expression of JavaScript for a promise of the `Outcomes`. */
export const inJavaScript = (attempts: Record<string, Attempt>): string => `(async () => {
  const [fs, net] = ['node:fs', 'node:net'].map((name) => process.getBuiltinModule(name));
  const verbs = {
    read: (path) => fs.promises.readFile(path),
    open: (path) => fs.closeSync(fs.openSync(path)),
    list: (path) => fs.readdirSync(path),
    write: (path) => fs.appendFileSync(path, ''),
    connect: (path) => new Promise((resolve, reject) => {
      const socket = net.connect(path, () => resolve(socket.destroy())).on('error', reject);
    }),
    signal: (pid) => process.kill(pid, 'SIGCONT'),
  };
  const outcomes = {};
  for (const [name, [verb, target]] of Object.entries(${JSON.stringify(attempts)})) {
    try {
      await verbs[verb](target);
      outcomes[name] = 'reached';
    } catch (error) {
      outcomes[name] = error.code;
    }
  }
  return outcomes;
})()`;

/** A program of Python that leaves the `Outcomes` in `outcomes`. */
export const inPython = (attempts: Record<string, Attempt>): string => `
import errno, json, os, resource, signal, socket

def connect(path):
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(path)

verbs = {
    "read": lambda path: open(path, "rb").read(),
    "open": lambda path: open(path, "rb").close(),
    "list": os.listdir,
    "write": lambda path: open(path, "a").close(),
    "connect": connect,
    "signal": lambda pid: os.kill(pid, signal.SIGCONT),
    "limit": lambda pid: resource.prlimit(pid, resource.RLIMIT_CPU),
}
outcomes = {}
for name, (verb, target) in ${JSON.stringify(attempts)}.items():
    try:
        verbs[verb](target)
        outcomes[name] = "reached"
    except OSError as error:
        outcomes[name] = errno.errorcode[error.errno]
`;

/** An expression for a promise of what `expression` gives in this process, and what it gives in a child process. */
export const alsoInChild = (expression: string): string => `Promise.all([
  ${expression},
  JSON.parse(process.getBuiltinModule('node:child_process').execFileSync(
    process.execPath,
    ['-e', ${JSON.stringify(`${expression}.then((outcomes) => console.log(JSON.stringify(outcomes)))`)}],
  )),
])`;

/** The same for a program of Python, in `result`. */
export const alsoInPythonChild = (program: string): string => `${program}
import subprocess, sys
child = subprocess.check_output([sys.executable, "-c", ${JSON.stringify(`${program}\nprint(json.dumps(outcomes))`)}])
result = [outcomes, json.loads(child)]
`;
