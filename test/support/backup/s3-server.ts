/**
 * A real S3 server for tests: SeaweedFS from conda-forge, with one bucket and credentials, in a temporary directory.
 * All its listeners are on loopback, and its telemetry is off.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreateBucketCommand, DeleteObjectCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";
import type { StoreLocation } from "../../../backup/store/object-store.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../conda.ts";
import { freePort } from "../free-port.ts";
import { canRun } from "../not-run.ts";
import { waitFor } from "../wait-for.ts";

const SEAWEEDFS = { name: "seaweedfs", version: "4.18" };
/** The domain for virtual-hosted requests: the server reads the bucket's name from a Host of the form BUCKET.S3_DOMAIN. */
export const S3_DOMAIN = "s3.store.test";
const BUCKET = "archive";
const REGION = "us-east-1";
const KEYS = { accessKeyId: "pika-test-key", secretAccessKey: "pika-test-secret" };
/** Tests do not get the administrator's keys, because a PUT with these keys would create a missing bucket. */
const ADMIN_KEYS = { accessKeyId: "pika-test-admin", secretAccessKey: "pika-test-admin-secret" };
const PARTS = ["master", "volume", "filer", "s3"];
const START_LIMIT_MS = 50_000;
const MAX_LOG_LENGTH = 4000;

export interface S3Server {
  readonly port: number;
  readonly endpoint: string;
  /** The credentials, and variables that keep the SDK away from this machine's configuration and from metadata services. */
  readonly env: Readonly<Record<string, string>>;
  location(prefix?: string): StoreLocation;
  stop(): Promise<void>;
}

/** Whether this machine has the server or can install it. Under CI=true, it throws instead of returning false. */
export function hasS3Server(): boolean {
  const isThere = existsSync(condaProgramPath(SEAWEEDFS, "weed")) || hasMicromamba();
  return canRun("tests on a real S3 server", isThere ? "" : MICROMAMBA_ADVICE);
}

/** Installs the server if it is missing, and returns its path. */
export function installS3Server(): string {
  return installCondaProgram(SEAWEEDFS, "weed");
}

function identity(name: string, keys: typeof KEYS, actions: readonly string[]): object {
  return { name, credentials: [{ accessKey: keys.accessKeyId, secretKey: keys.secretAccessKey }], actions };
}

async function serverFlags(directory: string, port: number): Promise<Record<string, string | number | boolean>> {
  const identities = [identity("admin", ADMIN_KEYS, ["Admin"]), identity("pika", KEYS, ["Read", "Write", "List"])];
  await writeFile(join(directory, "s3.json"), JSON.stringify({ identities }));
  // Make SeaweedFS create one volume at a time for a bucket, instead of seven.
  await writeFile(join(directory, "master.toml"), "[master.volume_growth]\ncopy_1 = 1\ncopy_other = 1\n");
  const flags: Record<string, string | number | boolean> = {
    dir: directory,
    ip: "127.0.0.1",
    "ip.bind": "127.0.0.1",
    "master.telemetry": false,
    // A single master need not wait for an election.
    "master.peers": "none",
    "master.volumeSizeLimitMB": 1024,
    "volume.max": 64,
    "volume.minFreeSpace": "0",
    "filer.localSocket": join(directory, "filer.sock"),
    s3: true,
    "s3.config": join(directory, "s3.json"),
    "s3.localSocket": join(directory, "s3.sock"),
    "s3.domainName": S3_DOMAIN,
    "s3.port": port,
    "s3.port.iceberg": 0,
  };
  for (const part of PARTS) {
    flags[`${part}.port`] ??= await freePort();
    flags[`${part}.port.grpc`] = await freePort();
  }
  return flags;
}

/**
 * Creates the bucket, and waits until PUTs are fast. The first PUT creates a volume, and SeaweedFS then blocks all PUTs until
 * 15 s after its start. No flag shortens that delay, so a second PUT waits for it here instead of in a test.
 */
async function prepareBucket(endpoint: string, hasExited: () => boolean): Promise<void> {
  const client = new S3Client({
    endpoint,
    region: REGION,
    credentials: { ...ADMIN_KEYS },
    forcePathStyle: true,
    maxAttempts: 1,
    requestChecksumCalculation: "WHEN_REQUIRED",
  });
  const probe = { Bucket: BUCKET, Key: "probe" };
  const until = (ask: () => Promise<unknown>) =>
    waitFor(async () => hasExited() || (await ask()), { what: "the S3 server", timeoutMs: START_LIMIT_MS });
  try {
    await until(() => client.send(new CreateBucketCommand({ Bucket: BUCKET })));
    const put = () => client.send(new PutObjectCommand({ ...probe, Body: Buffer.alloc(4096) }));
    await until(put);
    await until(put);
    await client.send(new DeleteObjectCommand(probe));
  } finally {
    client.destroy();
  }
}

/** Installs the server if the cache does not have it, starts it, and waits until its bucket takes objects. */
export async function startS3Server(): Promise<S3Server> {
  const program = installS3Server();
  const directory = await mkdtemp(join(tmpdir(), "pika-s3-"));
  const port = await freePort();
  const endpoint = `http://127.0.0.1:${port}`;
  const flags = await serverFlags(directory, port);
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  const child = spawn(program, ["-logtostderr=true", "server", ...args], {
    cwd: directory,
    env: { HOME: directory, TMPDIR: directory },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  child.stderr.on("data", (chunk) => {
    log = (log + chunk).slice(-MAX_LOG_LENGTH);
  });
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  const hasExited = () => child.exitCode !== null || child.signalCode !== null;
  const stop = async () => {
    process.off("exit", kill);
    if (!hasExited()) await Promise.all([once(child, "exit"), kill()]);
    await rm(directory, { recursive: true, force: true });
    // SeaweedFS always creates these sockets in /tmp, so remove them separately.
    for (const part of PARTS)
      await rm(`/tmp/seaweedfs-${part}-grpc-${flags[`${part}.port.grpc`]}.sock`, { force: true });
  };
  try {
    await prepareBucket(endpoint, hasExited);
  } catch (cause) {
    await stop();
    throw new Error(`the S3 server did not start:\n${log}`, { cause });
  }
  const env = {
    AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: join(directory, "no-config"),
    AWS_SHARED_CREDENTIALS_FILE: join(directory, "no-credentials"),
    AWS_PROFILE: "",
    AWS_SESSION_TOKEN: "",
    AWS_WEB_IDENTITY_TOKEN_FILE: "",
    AWS_CONTAINER_CREDENTIALS_FULL_URI: "",
    AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: "",
  };
  const location = (prefix = "pika") => ({ url: `s3://${BUCKET}/${prefix}`, endpoint, region: REGION, caFile: "" });
  return { port, endpoint, env, location, stop };
}
