# Image of a Conclave node. It contains the bundle that `npm run build` makes, so nothing is installed here and no build
# step needs a shell: the base image may be as small as a Node binary with its libraries.
ARG BASE_IMAGE=node:26-bookworm-slim
FROM ${BASE_IMAGE}

# This copy makes /data belong to the user below; a new volume takes over the owner of the directory.
COPY --chown=1000:1000 dist/build.json /data/build.json
COPY dist /opt/conclave

# Two arenas of the C library's allocator take 14 MB less than one for each thread.
ENV NODE_ENV=production \
    MALLOC_ARENA_MAX=2 \
    NODE_COMPILE_CACHE=/opt/conclave/compiled \
    CONCLAVE_IN_CONTAINER=on \
    CONCLAVE_DATA=/data \
    CONCLAVE_LISTEN=/ip4/0.0.0.0/tcp/7000 \
    CONCLAVE_ADMIN_HOST=0.0.0.0 \
    CONCLAVE_ADMIN_PORT=8000 \
    CONCLAVE_TYPES=/opt/conclave/agents
# Compiled code fits only the Node that made it, with the same flags, so it is made here.
USER 0:0
RUN ["/usr/local/bin/node", "--gc-memory-reducer-start-delay-ms=2000", "--max-semi-space-size=8", "--no-parallel-scavenge", "--heap-growing-percent=200", "/opt/conclave/warm-up.mjs"]
USER 1000:1000
WORKDIR /opt/conclave
EXPOSE 7000 8000
VOLUME /data
STOPSIGNAL SIGTERM
# Node is the only program that every base has, and each check starts it anew, so checks are rare. They ask whether the
# node lives: tools that replace unhealthy containers must leave alone a node that only waits for a majority.
# The node chooses the scheme by several settings, so the check asks in both.
HEALTHCHECK --interval=60s --timeout=20s --retries=2 CMD ["/usr/local/bin/node", "-e", "const { env } = process; \
const ask = (scheme) => require(scheme).get( \
{ host: env.CONCLAVE_ADMIN_HOST, port: env.CONCLAVE_ADMIN_PORT, path: '/health/live', rejectUnauthorized: false }, \
({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1)); ask('http').on('error', () => ask('https'))"]
# The young generation of the heap is small and collected by one thread: pauses are half as long as with 16 MB, it does
# not grow while a node is idle, and on few cores the collector does not wait for helper threads. The memory of
# the start goes back to the system after 2 s of calm, not after 30.
# Where memory is limited, V8 would collect the whole heap after every 25 MB of buffers, which doubles the cost of
# large steps and copies; so the heap may triple between two full collections.
ENTRYPOINT ["/usr/local/bin/node", "--gc-memory-reducer-start-delay-ms=2000", "--max-semi-space-size=8", "--no-parallel-scavenge", "--heap-growing-percent=200", "/opt/conclave/node.mjs"]
