/**
 * The layout of the product's image. The test cluster builds its image from these constants.
 * The Dockerfile must produce the same layout, which dockerfile.test.ts checks.
 */

/** The non-root user and group id that the image runs as. */
export const USER = 65532;

const MAIN = "/app/bin/pika-start.js";
const ENTRYPOINT = [
  "/usr/local/bin/node",
  "--max-semi-space-size=16",
  "--no-parallel-scavenge",
  "--no-parallel-compaction",
  "--concurrent-marking-max-worker-num=1",
  "--no-parallel-pointer-update",
  "--no-concurrent-array-buffer-sweeping",
  MAIN,
] as const;
const [NODE, FLAG] = ENTRYPOINT;

export const PROGRAM_LAYOUT = {
  /** The path of the Node 26 binary. The rest of Node's distribution is not in the image. */
  node: NODE,
  /** The script behind `kubectl exec … -- pika …`. It starts the same main file as the entrypoint, and needs no shell. */
  launcher: { path: "/usr/local/bin/pika", text: `#!${NODE} ${FLAG}\nimport("${MAIN}");\n` },
  /** The folder with the output of `make build` (bin/, console/ and package.json) and the production node_modules. */
  program: "/app",
  entrypoint: ENTRYPOINT,
  /** bin/pika explains the MALLOC and UV variables. */
  environment: [
    "PATH=/usr/local/bin:/usr/bin:/bin",
    "NODE_ENV=production",
    "MALLOC_ARENA_MAX=2",
    "MALLOC_MMAP_THRESHOLD_=131072",
    "MALLOC_TRIM_THRESHOLD_=131072",
    "UV_THREADPOOL_SIZE=32",
  ],
} as const;

export const IMAGES = {
  pause: "localhost/pause:1",
  program: "localhost/pika:test",
  etcd: "localhost/etcd:test",
  python: "localhost/python:test",
} as const;
