# One image for operator, managers and nodes; nobody but Node and the program is in it, and it runs as nobody in
# particular over a read-only root. test/kube/image-layout.ts says the same layout, and a test compares both.
#
#   docker build -t pika:0.2.0 .
#   docker build -t pika:0.2.0 --build-arg BASE_IMAGE=registry.example/base:1 .
#
# The base needs glibc, no older than the build image's, and nothing else: Node's other libraries are copied in.
ARG BUILD_IMAGE=docker.io/library/node:26-bookworm-slim
ARG BASE_IMAGE=gcr.io/distroless/base-debian12:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --no-audit --no-fund --loglevel=error && test -x node_modules/node/bin/node
COPY tsconfig.json rolldown.config.ts ./
COPY bin bin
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

# Behind a port mapping no client comes from the node's own machine, so protected mode would refuse all of them.
FROM ${BASE_IMAGE}
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin \
    NODE_ENV=production \
    MALLOC_ARENA_MAX=2 \
    MALLOC_MMAP_THRESHOLD_=131072 \
    MALLOC_TRIM_THRESHOLD_=131072 \
    PIKA_PROTECTED_MODE=false
WORKDIR /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/node", "--max-semi-space-size=16", "--no-parallel-scavenge", "--no-parallel-compaction", "--concurrent-marking-max-worker-num=1", "--no-parallel-pointer-update", "--no-concurrent-array-buffer-sweeping", "/app/bin/pika-start.js"]
