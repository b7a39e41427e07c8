"""The part of Redis that an agent container needs. Prints its port."""

import socketserver
import threading

values = {}
lock = threading.Lock()


def bulk(text):
    data = str(text).encode()
    return b"$%d\r\n%s\r\n" % (len(data), data)


def execute(command, key=None, *rest):
    if command == "PING":
        return b"+PONG\r\n"
    if command == "SET":
        values[key] = rest[0]
        return b"+OK\r\n"
    if command == "HSET":
        values.setdefault(key, {}).update(zip(rest[::2], rest[1::2]))
        return b":%d\r\n" % (len(rest) // 2)
    if command == "HINCRBY":
        fields = values.setdefault(key, {})
        fields[rest[0]] = int(fields.get(rest[0], 0)) + int(rest[1])
        return b":%d\r\n" % fields[rest[0]]
    if command == "HGETALL":
        parts = [bulk(part) for pair in values.get(key, {}).items() for part in pair]
        return b"*%d\r\n" % len(parts) + b"".join(parts)
    return b"-ERR unknown command\r\n"


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while line := self.rfile.readline():
            words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2].decode() for _ in range(int(line[1:]))]
            with lock:
                self.wfile.write(execute(*words))


server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Connection)
print(server.server_address[1], flush=True)
server.serve_forever()
