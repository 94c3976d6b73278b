/**
 * What is in the product's image and where: the one place that says it. The test cluster's image is made from it
 * without a registry, the Dockerfile gives the same, and dockerfile.test.ts compares both.
 */

/** Nobody in particular: the image runs as a user that is not root, and over a read-only root. */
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
  /** Node 26, alone. */
  node: NODE,
  /** For `kubectl exec … -- pika …`: starts the program as the entrypoint does, without a shell. */
  launcher: { path: "/usr/local/bin/pika", text: `#!${NODE} ${FLAG}\nimport("${MAIN}");\n` },
  /** What `make build` emits (bin/, the page in console/, and package.json), and node_modules without what only tests need. */
  program: "/app",
  entrypoint: ENTRYPOINT,
  /** Why these: bin/pika, and the Dockerfile for the last one. */
  environment: [
    "PATH=/usr/local/bin:/usr/bin:/bin",
    "NODE_ENV=production",
    "MALLOC_ARENA_MAX=2",
    "MALLOC_MMAP_THRESHOLD_=131072",
    "MALLOC_TRIM_THRESHOLD_=131072",
    "UV_THREADPOOL_SIZE=32",
    "PIKA_PROTECTED_MODE=false",
  ],
} as const;

export const IMAGES = {
  pause: "localhost/pause:1",
  program: "localhost/pika:test",
  etcd: "localhost/etcd:test",
} as const;
