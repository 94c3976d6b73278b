# One image for the operator, managers and nodes. It contains only Node and the program. It runs with a read-only root
# and under any user ID, as OpenShift requires. test/kube/images/layout.ts describes the same layout, and a test compares both.
#
#   docker build -t pika:0.9.0 .
#   docker build -t pika:0.9.0 --build-arg BASE_IMAGE=registry.example/base:1 .
#
# The base image needs only a glibc that is at least as new as the build image's. Node's other libraries are copied from
# the build image, which must have them where Debian and Ubuntu do.
#
# A build for another architecture needs no emulation. Commands run only in the stage `build`, on the builder's own platform.
ARG BUILD_IMAGE=docker.io/library/node:26-trixie-slim
ARG BASE_IMAGE=gcr.io/distroless/base-debian13:nonroot
# Docker's legacy builder and buildah 1.28 do not set this. On arm64, give them --build-arg BUILDPLATFORM=linux/arm64.
ARG BUILDPLATFORM

# The target platform's images come first, because buildah 1.28 applies a --platform to all later stages too.
FROM ${BASE_IMAGE} AS base
FROM ${BUILD_IMAGE} AS libraries

FROM --platform=${BUILDPLATFORM:-linux/amd64} ${BUILD_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
COPY bin/install-rocksdb.mjs bin/
RUN npm ci --no-audit --no-fund --loglevel=error
COPY tsconfig.json rolldown.config.ts ./
COPY backup backup
COPY bin bin
COPY console console
COPY migrate migrate
COPY node node
COPY operator operator
RUN npm run --silent build
COPY --from=libraries /usr/lib/*-linux-gnu/libatomic.so.1* /usr/lib/*-linux-gnu/libstdc++.so.6* /usr/lib/*-linux-gnu/libgcc_s.so.1* /libraries/
ARG TARGETARCH
RUN set -eu; \
    case "${TARGETARCH:-$(uname -m)}" in \
      amd64 | x86_64) cpu=x64 libraries=/image/usr/lib/x86_64-linux-gnu ;; \
      arm64 | aarch64) cpu=arm64 libraries=/image/usr/lib/aarch64-linux-gnu ;; \
      *) echo "the image can be built only for amd64 and arm64" >&2; exit 1 ;; \
    esac; \
    npm ci --omit=dev --ignore-scripts --os=linux --cpu=$cpu --libc=glibc --no-audit --no-fund --loglevel=error; \
    mkdir -p /image/usr/local/bin /image/app $libraries; \
    cp node_modules/node-bin-linux-$cpu/bin/node /image/usr/local/bin/node; \
    cp -L /libraries/*.so.? $libraries/; \
    cp -R dist/. /image/app/; \
    printf '#!/usr/local/bin/node --max-semi-space-size=16\nimport("/app/bin/pika-start.js");\n' > /image/usr/local/bin/pika; \
    chmod 755 /image/usr/local/bin/pika; \
    rm -rf node_modules/node-bin-* node_modules/@types node_modules/.bin node_modules/.package-lock.json; \
    find node_modules -path '*/prebuilds/*' -prune ! -name linux-$cpu -exec rm -r {} +; \
    cp -R node_modules /image/app/

FROM base
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin \
    NODE_ENV=production \
    MALLOC_ARENA_MAX=2 \
    MALLOC_MMAP_THRESHOLD_=131072 \
    MALLOC_TRIM_THRESHOLD_=131072 \
    UV_THREADPOOL_SIZE=32
WORKDIR /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/node", "--max-semi-space-size=16", "--no-parallel-scavenge", "--no-parallel-compaction", "--concurrent-marking-max-worker-num=1", "--no-parallel-pointer-update", "--no-concurrent-array-buffer-sweeping", "/app/bin/pika-start.js"]
