# One image for the operator, managers and nodes. It contains only Node and the program. It runs with a read-only root
# and under any user ID, as OpenShift requires. test/kube/images/layout.ts describes the same layout, and a test compares both.
#
#   docker build -t pika:0.4.0 .
#   docker build -t pika:0.4.0 --build-arg BASE_IMAGE=registry.example/base:1 .
#
# The base image needs only a glibc that is at least as new as the build image's. Node's other libraries are copied in.
ARG BUILD_IMAGE=docker.io/library/node:26-bookworm-slim
ARG BASE_IMAGE=gcr.io/distroless/base-debian12:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
COPY bin/install-rocksdb.mjs bin/
RUN npm ci --no-audit --no-fund --loglevel=error && test -x node_modules/node/bin/node
COPY tsconfig.json rolldown.config.ts ./
COPY backup backup
COPY bin bin
COPY console console
COPY node node
COPY operator operator
RUN set -eu; \
    npm run --silent build; \
    mkdir -p /image/usr/local/bin /image/app; \
    cp node_modules/node/bin/node /image/usr/local/bin/node; \
    for library in $(ldd node_modules/node/bin/node | grep -oE '/[^ ]*/lib(atomic|stdc\+\+|gcc_s)\.so\.[0-9]+'); do \
      folder=$(dirname "$library"); mkdir -p "/image/usr/${folder#/usr/}"; cp -L "$library" "/image/usr/${folder#/usr/}/"; \
    done; \
    cp -R dist/. /image/app/; \
    printf '#!/usr/local/bin/node --max-semi-space-size=16\nimport("/app/bin/pika-start.js");\n' > /image/usr/local/bin/pika; \
    chmod 755 /image/usr/local/bin/pika; \
    npm prune --omit=dev --ignore-scripts --no-audit --no-fund --loglevel=error; \
    rm -rf node_modules/node node_modules/node-bin-* node_modules/@types node_modules/.bin node_modules/.package-lock.json; \
    cp -R node_modules /image/app/

# Behind a port mapping no client connects from loopback, so protected mode would refuse every client.
FROM ${BASE_IMAGE}
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin \
    NODE_ENV=production \
    MALLOC_ARENA_MAX=2 \
    MALLOC_MMAP_THRESHOLD_=131072 \
    MALLOC_TRIM_THRESHOLD_=131072 \
    UV_THREADPOOL_SIZE=32 \
    PIKA_PROTECTED_MODE=false
WORKDIR /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/node", "--max-semi-space-size=16", "--no-parallel-scavenge", "--no-parallel-compaction", "--concurrent-marking-max-worker-num=1", "--no-parallel-pointer-update", "--no-concurrent-array-buffer-sweeping", "/app/bin/pika-start.js"]
