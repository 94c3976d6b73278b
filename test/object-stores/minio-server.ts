/** A real MinIO from conda-forge on loopback, in a temporary directory. Its console and its update check are off. */

import { randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ListBucketsCommand, S3Client } from "@aws-sdk/client-s3";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { freePort } from "../support/free-port.ts";
import type { TestCertificate } from "../support/network/certificates.ts";
import { canRun } from "../support/not-run.ts";
import { startServerChild } from "./server-child.ts";

const MINIO = { name: "minio-server", version: "2025.01.20.14.49.07" };
export const REGION = "eu-test-1";
export const ROOT_KEYS = { AWS_ACCESS_KEY_ID: "pika-test-root", AWS_SECRET_ACCESS_KEY: "pika-test-root-secret" };

interface MinioOptions {
  /** Makes the server speak HTTPS. The certificate must be valid for localhost. */
  readonly tls?: TestCertificate & { readonly ca: string };
  /** Turns on MinIO's built-in KMS, with one key of this name. */
  readonly kmsKey?: string;
  readonly env?: Readonly<Record<string, string>>;
}

export interface MinioServer {
  readonly port: number;
  readonly endpoint: string;
  /** A client with the root user's keys. */
  readonly admin: S3Client;
  stop(): Promise<void>;
}

/** Whether this machine has MinIO or can install it. Throws under CI=true where it cannot. */
export function hasMinio(): boolean {
  const isThere = existsSync(condaProgramPath(MINIO, "minio")) || hasMicromamba();
  return canRun("tests on MinIO", isThere ? "" : MICROMAMBA_ADVICE);
}

/** Installs MinIO if the cache does not have it, starts it, and waits until it answers requests. */
export async function startMinio({ tls, kmsKey, env }: MinioOptions = {}): Promise<MinioServer> {
  const program = installCondaProgram(MINIO, "minio");
  const directory = mkdtempSync(join(tmpdir(), "pika-minio-"));
  if (tls !== undefined) {
    writeFileSync(join(directory, "public.crt"), tls.cert);
    writeFileSync(join(directory, "private.key"), tls.key);
  }
  const port = await freePort();
  const endpoint = tls === undefined ? `http://127.0.0.1:${port}` : `https://localhost:${port}`;
  const admin = new S3Client({
    endpoint,
    region: REGION,
    credentials: { accessKeyId: ROOT_KEYS.AWS_ACCESS_KEY_ID, secretAccessKey: ROOT_KEYS.AWS_SECRET_ACCESS_KEY },
    forcePathStyle: true,
    maxAttempts: 1,
    requestHandler: { httpsAgent: { ca: tls?.ca } },
  });
  const stopChild = await startServerChild({
    command: [program, "server", "--address", `127.0.0.1:${port}`, "--certs-dir", directory, join(directory, "data")],
    directory,
    env: {
      HOME: directory,
      MINIO_UPDATE: "off",
      MINIO_BROWSER: "off",
      MINIO_CALLHOME_ENABLE: "off",
      MINIO_SITE_REGION: REGION,
      MINIO_ROOT_USER: ROOT_KEYS.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: ROOT_KEYS.AWS_SECRET_ACCESS_KEY,
      ...(kmsKey !== undefined && { MINIO_KMS_SECRET_KEY: `${kmsKey}:${randomBytes(32).toString("base64")}` }),
      ...env,
    },
    stopSignal: "SIGKILL",
    probe: () => admin.send(new ListBucketsCommand()),
  });
  const stop = () => {
    admin.destroy();
    return stopChild();
  };
  return { port, endpoint, admin, stop };
}
