/**
 * `make test-long PART=minio`: the program backs up to a real MinIO, verifies the archive and restores it, as the manual
 * describes. One MinIO speaks HTTP and has no KMS. The other has TLS with a private CA, a KMS and an OpenID provider.
 */

import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetBucketLifecycleConfigurationCommand,
  HeadObjectCommand,
  ListBucketsCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutBucketEncryptionCommand,
  PutBucketLifecycleConfigurationCommand,
  PutObjectLockConfigurationCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { statusOf } from "../../backup/store/request-failures.ts";
import { isProxyVariable } from "../../node/base/network/proxy-choice.ts";
import { TestCa } from "../support/network/certificates.ts";
import { PIKA, ROOT, run, succeed } from "../support/processes/program.ts";
import { buildPackage } from "../support/runner/built-program.ts";
import { patchSources } from "../support/runner/source-patches.ts";
import { eventually, waitFor } from "../support/wait-for.ts";
import { BackedUpCluster, type Settings } from "./backed-up-cluster.ts";
import { hasMinio, type MinioServer, REGION, ROOT_KEYS, startMinio } from "./minio-server.ts";
import { FORBIDDEN_HOST, hasSquid, PROXIED_HOST, type Squid, startSquid } from "./squid.ts";
import { roleArnIn, startTokenIssuer, type TokenIssuer } from "./token-issuer.ts";

const KMS_KEY = "backups";
const LIMIT_MS = 90_000;
const HOUR_SECONDS = 3600;

interface Bucket {
  readonly server: MinioServer;
  readonly name: string;
}

let directory: string;
let ca: string;
let issuer: TokenIssuer;
let plain: MinioServer;
let secure: MinioServer;
let bucketCount = 0;

/** Replaces the file in one step, as the kubelet does with a token. */
function writeFile(name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
  return path;
}

function setEnv(variables: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
}

async function createBucket(server: MinioServer, { isLocked = false } = {}): Promise<Bucket> {
  const name = `backups-${++bucketCount}`;
  await server.admin.send(new CreateBucketCommand({ Bucket: name, ObjectLockEnabledForBucket: isLocked }));
  if (isLocked) {
    const Rule = { DefaultRetention: { Mode: "COMPLIANCE", Days: 1 } } as const;
    const ObjectLockConfiguration = { ObjectLockEnabled: "Enabled", Rule } as const;
    await server.admin.send(new PutObjectLockConfigurationCommand({ Bucket: name, ObjectLockConfiguration }));
  }
  return { server, name };
}

/** The settings for a backup to the bucket with the root user's keys. @param fields replace those of `spec.backup`. */
function settingsOf({ server, name }: Bucket, fields: object = {}): Settings {
  const place = { url: `s3://${name}/pika`, endpoint: server.endpoint, region: REGION };
  const trust = server === secure && { caSecretRef: { name: "s3", key: "ca" } };
  return {
    backup: { ...place, ...trust, credentialsSecretRef: { name: "s3" }, ...fields },
    secret: { ...ROOT_KEYS, ca },
  };
}

function flagsOf({ server, name }: Bucket, endpoint = server.endpoint): string[] {
  const trust = server === secure ? ["--ca-file", join(directory, "ca.crt")] : [];
  return ["--url", `s3://${name}/pika`, "--endpoint", endpoint, "--region", REGION, ...trust];
}

/** Runs `pika backup verify` without a cluster, so the credentials come from the environment. */
function verify(bucket: Bucket, endpoint?: string) {
  return run(PIKA, ["backup", "verify", ...flagsOf(bucket, endpoint)]);
}

async function listKeys({ server, name }: Bucket): Promise<string[]> {
  const { Contents = [] } = await server.admin.send(new ListObjectsV2Command({ Bucket: name }));
  return Contents.map(({ Key = "" }) => Key);
}

function listVersions({ server, name }: Bucket) {
  return server.admin.send(new ListObjectVersionsCommand({ Bucket: name }));
}

async function expectEveryObject(bucket: Bucket, headers: object): Promise<void> {
  const keys = await listKeys(bucket);
  for (const part of ["/base/", "/log/", "/backups/", "/table.json"]) expect(keys.join()).toContain(part);
  for (const Key of keys) {
    expect(await bucket.server.admin.send(new HeadObjectCommand({ Bucket: bucket.name, Key })), Key).toMatchObject(
      headers,
    );
  }
}

describe.runIf(hasMinio())("backups on MinIO", () => {
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "pika-object-stores-"));
    const tls = await (await TestCa.create("store CA")).identity("minio", { names: ["localhost", PROXIED_HOST] });
    ca = tls.ca;
    writeFile("ca.crt", ca);
    issuer = await startTokenIssuer();
    plain = await startMinio({ env: issuer.minioEnv });
    secure = await startMinio({ tls, kmsKey: KMS_KEY, env: issuer.minioEnv });
  });

  // Keep the program away from this machine's AWS configuration, its proxies and any metadata service.
  beforeEach(() => {
    for (const name of Object.keys(process.env)) {
      if (name.startsWith("AWS_") || isProxyVariable(name)) vi.stubEnv(name, undefined);
    }
    const absent = join(directory, "absent");
    setEnv({ AWS_EC2_METADATA_DISABLED: "true", AWS_CONFIG_FILE: absent, AWS_SHARED_CREDENTIALS_FILE: absent });
    return () => void vi.unstubAllEnvs();
  });

  afterAll(async () => {
    await Promise.all([plain?.stop(), secure?.stop()]);
    issuer?.close();
    rmSync(directory, { recursive: true, force: true });
  });

  test("a table is restored into its own cluster, and into a new one after the first is gone", async () => {
    const bucket = await createBucket(plain);
    const { backup, secret = {} } = settingsOf(bucket);
    const first = await BackedUpCluster.startFilled(settingsOf(bucket));
    await first.expectRoundTrip("first");
    const last = await first.read("orders");
    await succeed(first.local.down());

    const second = await BackedUpCluster.start({ secret });
    expect(await second.restore("rescued", { ...backup })).toEqual(last);
    setEnv(ROOT_KEYS);
    await succeed(run(PIKA, ["restore", ...flagsOf(bucket), "--table", "orders", second.local.urlOf("orders")]));
    expect(await second.read("orders")).toEqual(last);
  });

  test("a command names a wrong secret, region, bucket, scheme or CA", async () => {
    const bucket = await createBucket(secure);
    const failure = async (...flags: string[]) => {
      const { code, stderr } = await run(PIKA, ["backup", "verify", ...flagsOf(bucket), ...flags]);
      expect(code).not.toBe(0);
      return stderr;
    };
    setEnv(ROOT_KEYS);
    expect.soft(await failure("--region", "eu-wrong-1")).toMatch(/set the region/);
    expect.soft(await failure("--url", "s3://absent/pika")).toMatch(/the bucket does not exist/);
    expect.soft(await failure("--endpoint", secure.endpoint.replace("https", "http"))).toMatch(/scheme/);
    expect
      .soft(await failure("--ca-file", writeFile("other.crt", (await TestCa.create("other")).ca)))
      .toMatch(/not trusted/);
    setEnv({ AWS_SECRET_ACCESS_KEY: "wrong" });
    expect.soft(await failure()).toMatch(/the credentials are refused/);
  });

  describe("with Object Lock", () => {
    test("every object is locked, and an archive that was deleted comes back from its versions", async () => {
      const bucket = await createBucket(secure, { isLocked: true });
      const { admin } = secure;
      const cluster = await BackedUpCluster.startFilled(settingsOf(bucket));
      const contents = await cluster.expectRoundTrip("locked");
      await expectEveryObject(bucket, { ObjectLockMode: "COMPLIANCE" });

      // Object Lock protects versions, so it lets a delete add a marker.
      await succeed(cluster.local.pika("backup", "delete", "locked"));
      expect((await listKeys(bucket)).join()).not.toContain("locked.json");
      await succeed(cluster.local.down());
      for (const Key of await listKeys(bucket)) await admin.send(new DeleteObjectCommand({ Bucket: bucket.name, Key }));
      setEnv(ROOT_KEYS);
      expect(await verify(bucket)).toMatchObject({ code: 1 });

      for (const { Key, VersionId } of (await listVersions(bucket)).DeleteMarkers ?? []) {
        await admin.send(new DeleteObjectCommand({ Bucket: bucket.name, Key, VersionId }));
      }
      expect(await verify(bucket)).toMatchObject({ code: 3, stdout: expect.stringContaining("No damage was found") });
      await cluster.up();
      expect(await cluster.restore("undeleted", { backup: "locked" })).toEqual(contents);
    });

    test("the retention frees no space and warns of that, and MinIO accepts the manual's lifecycle rule", async () => {
      const bucket = await createBucket(plain, { isLocked: true });
      const manual = readFileSync(join(ROOT, "docs/operations/object-stores.md"), "utf8");
      const LifecycleConfiguration = JSON.parse(/```json\n(.*?)```/s.exec(manual)?.[1] ?? "");
      await plain.admin.send(
        new PutBucketLifecycleConfigurationCommand({ Bucket: bucket.name, LifecycleConfiguration }),
      );
      const stored = await plain.admin.send(new GetBucketLifecycleConfigurationCommand({ Bucket: bucket.name }));
      expect(stored).toMatchObject(LifecycleConfiguration);

      const cluster = await BackedUpCluster.startFilled(settingsOf(bucket, { retentionDays: 1 }));
      await cluster.backUp("old");
      const contents = await cluster.read("orders");
      await succeed(cluster.local.down());
      cluster.local.program = await buildWithShortRetention();
      await cluster.up();
      const readLog = async () => cluster.local.log("archiver");
      await cluster.write("new");
      await eventually(readLog, (log) => log.includes("the bucket keeps versions"), LIMIT_MS);
      const { Versions = [], DeleteMarkers = [] } = await listVersions(bucket);
      expect(DeleteMarkers.map(({ Key }) => Key)).toContainEqual(expect.stringMatching(/old\.json$/));
      expect(Versions.map(({ Key }) => Key)).toEqual(expect.arrayContaining(DeleteMarkers.map(({ Key }) => Key)));
      expect((await cluster.local.ask()).backup?.problem).toBeUndefined();

      const last = await cluster.read("orders");
      expect(last).toMatchObject(contents);
      await succeed(cluster.local.down());
      cluster.local.program = PIKA;
      await cluster.up();
      // The result is unknown until the archiver has reported.
      const verified = await eventually(
        () => cluster.local.pika("backup", "verify"),
        ({ code }) => code !== 3,
        LIMIT_MS,
      );
      expect(verified).toMatchObject({ code: 0 });
      expect(await cluster.restore("pruned", {})).toEqual(last);
    });
  });

  describe("with server-side encryption", () => {
    const byKms = { ServerSideEncryption: "aws:kms", SSEKMSKeyId: `arn:aws:kms:${KMS_KEY}` };

    test.each([
      [{ algorithm: "AES256" }, { ServerSideEncryption: "AES256" }],
      [{ algorithm: "aws:kms", kmsKeyID: KMS_KEY }, byKms],
    ])("%j encrypts every object", async (serverSideEncryption, headers) => {
      const bucket = await createBucket(secure);
      const cluster = await BackedUpCluster.startFilled(settingsOf(bucket, { serverSideEncryption }));
      await cluster.expectRoundTrip("encrypted");
      await expectEveryObject(bucket, headers);
    });

    test("the bucket's default encrypts every object", async () => {
      const bucket = await createBucket(secure);
      const Rules = [
        { ApplyServerSideEncryptionByDefault: { SSEAlgorithm: "aws:kms", KMSMasterKeyID: KMS_KEY } as const },
      ];
      await secure.admin.send(
        new PutBucketEncryptionCommand({ Bucket: bucket.name, ServerSideEncryptionConfiguration: { Rules } }),
      );
      await (await BackedUpCluster.startFilled(settingsOf(bucket))).expectRoundTrip("encrypted");
      await expectEveryObject(bucket, byKms);
    });

    test.each([
      ["MinIO has no KMS", () => plain, { algorithm: "AES256" }, /^EncryptionRefused: .*KMS/],
      ["MinIO lacks the algorithm", () => secure, { algorithm: "aws:kms:dsse" }, /^EncryptionRefused: .*aws:kms:dsse/],
      ["the key is missing", () => secure, { algorithm: "aws:kms", kmsKeyID: "absent" }, /^KmsKeyUnusable: .*kmsKeyID/],
    ])("the archiver stores nothing and reports why if %s", async (_, getServer, serverSideEncryption, problem) => {
      const bucket = await createBucket(getServer());
      const cluster = await BackedUpCluster.start(settingsOf(bucket, { serverSideEncryption }));
      expect(await cluster.awaitProblem()).toMatch(problem);
      expect(await listKeys(bucket)).toEqual([]);
    });
  });

  describe("with temporary credentials", () => {
    const SHORT_LIFE_SECONDS = 8;

    /** Asks MinIO's STS for credentials, and returns them as the variables of the Secret. */
    async function fetchCredentials(lifeSeconds: number): Promise<Record<string, string>> {
      const body = new URLSearchParams({
        Action: "AssumeRoleWithWebIdentity",
        Version: "2011-06-15",
        RoleArn: roleArnIn(REGION),
        WebIdentityToken: issuer.issue(lifeSeconds),
      });
      const reply = await (await fetch(plain.endpoint, { method: "POST", body })).text();
      expect(reply).toContain("<SessionToken>");
      const field = (name: string) => new RegExp(`<${name}>(.*?)<`).exec(reply)?.[1] ?? "";
      return {
        AWS_ACCESS_KEY_ID: field("AccessKeyId"),
        AWS_SECRET_ACCESS_KEY: field("SecretAccessKey"),
        AWS_SESSION_TOKEN: field("SessionToken"),
      };
    }

    async function isRefused(keys: Record<string, string>): Promise<boolean> {
      const { AWS_ACCESS_KEY_ID = "", AWS_SECRET_ACCESS_KEY = "", AWS_SESSION_TOKEN = "" } = keys;
      const credentials = {
        accessKeyId: AWS_ACCESS_KEY_ID,
        secretAccessKey: AWS_SECRET_ACCESS_KEY,
        sessionToken: AWS_SESSION_TOKEN,
      };
      const client = new S3Client({ endpoint: plain.endpoint, region: REGION, credentials });
      const reply = await client.send(new ListBucketsCommand()).catch((error: unknown) => error);
      client.destroy();
      return statusOf(reply) === 403;
    }

    test("a session token in the Secret is reported when it expires, and a new one leaves no gap", async () => {
      const bucket = await createBucket(plain);
      const secret = await fetchCredentials(HOUR_SECONDS);
      const cluster = await BackedUpCluster.startFilled({ ...settingsOf(bucket), secret });
      await cluster.backUp("before");
      await cluster.apply({ secret: await fetchCredentials(SHORT_LIFE_SECONDS) });
      expect.soft(await cluster.awaitProblem()).toMatch(/^StoreCredentialsRefused: .*AWS_SESSION_TOKEN/);
      await cluster.apply({ secret: await fetchCredentials(HOUR_SECONDS) });
      await cluster.expectRoundTrip("after");
      expect((await cluster.local.ask()).backup?.tables[0]?.windows).toHaveLength(1);
    });

    /** Sets the variables that Kubernetes sets for an IAM role, with this token in the token's file. */
    function useRole(token: string): void {
      const AWS_WEB_IDENTITY_TOKEN_FILE = writeFile("token", token);
      setEnv({ AWS_ROLE_ARN: roleArnIn(REGION), AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ENDPOINT_URL_STS: secure.endpoint });
    }

    test("a command names a session token that is missing or wrong", async () => {
      const bucket = await createBucket(plain);
      const credentials = await fetchCredentials(HOUR_SECONDS);
      for (const AWS_SESSION_TOKEN of ["", "wrong"]) {
        setEnv({ ...credentials, AWS_SESSION_TOKEN });
        expect.soft((await verify(bucket)).stderr).toMatch(/the credentials are refused.*AWS_SESSION_TOKEN/);
      }
    });

    test("a command names the role's token if that has expired", async () => {
      useRole(issuer.issue(-HOUR_SECONDS));
      expect((await verify(await createBucket(secure))).stderr).toMatch(/STS .*AWS_WEB_IDENTITY_TOKEN_FILE.*expired/);
    });

    test("with a role, the archiver outlives its first credentials without a restart", async () => {
      const bucket = await createBucket(secure);
      useRole(issuer.issue(SHORT_LIFE_SECONDS));
      const cluster = await BackedUpCluster.startFilled(settingsOf(bucket, { credentialsSecretRef: undefined }));
      const hasStored = async () => {
        useRole(issuer.issue(SHORT_LIFE_SECONDS));
        return (await listKeys(bucket)).length > 0;
      };
      await waitFor(hasStored, { what: "an upload with short-lived credentials", timeoutMs: LIMIT_MS });
      const pid = cluster.local.pidOf("archiver");
      useRole(issuer.issue(HOUR_SECONDS));

      // These credentials expire no sooner than the short-lived ones that the archiver has received.
      const witness = await fetchCredentials(SHORT_LIFE_SECONDS);
      await waitFor(() => isRefused(witness), { what: "the short-lived credentials to expire", timeoutMs: LIMIT_MS });
      await cluster.expectRoundTrip("renewed");
      expect(cluster.local.pidOf("archiver")).toBe(pid);
    });
  });

  describe.runIf(hasSquid())("through Squid", () => {
    let squid: Squid;
    const named = ({ endpoint }: MinioServer, host = PROXIED_HOST) =>
      endpoint.replace(new URL(endpoint).hostname, host);

    beforeAll(async () => {
      squid = await startSquid([plain.port, secure.port]);
    });
    afterAll(() => squid?.stop());

    async function expectRoundTripThrough(variable: string, bucket: Bucket): Promise<void> {
      const podTemplate = { env: [{ name: variable, value: squid.url }] };
      const cluster = await BackedUpCluster.startFilled(
        settingsOf(bucket, { endpoint: named(bucket.server), podTemplate }),
      );
      await cluster.expectRoundTrip("proxied");
      await succeed(cluster.local.down());
    }

    test("HTTP_PROXY carries the upload and the download of every base copy", async () => {
      const bucket = await createBucket(plain);
      await expectRoundTripThrough("HTTP_PROXY", bucket);
      const keys = (await listKeys(bucket)).filter((key) => key.includes("/base/"));
      expect(keys).not.toEqual([]);
      const urls = keys.map((key) => `${named(plain)}/${bucket.name}/${key}`);
      const requests = urls.flatMap((url) => [`PUT 200 ${url}`, `GET 200 ${url}`]);
      await expect
        .poll(() => squid.readLog().map((line) => line.split("?")[0]))
        .toEqual(expect.arrayContaining(requests));
    });

    test("HTTPS_PROXY tunnels to the store", async () => {
      await expectRoundTripThrough("HTTPS_PROXY", await createBucket(secure));
      await expect.poll(squid.readLog).toContain(`CONNECT 200 ${PROXIED_HOST}:${secure.port}`);
    });

    test.each([
      ["HTTP_PROXY", () => plain],
      ["HTTPS_PROXY", () => secure],
    ])("a command names the login or the host that Squid refuses as %s", async (variable, getServer) => {
      const bucket = await createBucket(getServer());
      setEnv({ ...ROOT_KEYS, [variable]: squid.url });
      expect
        .soft((await verify(bucket, named(bucket.server, FORBIDDEN_HOST))).stderr)
        .toMatch(/proxy refuses to connect/);
      setEnv({ [variable]: squid.url.replace("@", "wrong@") });
      expect.soft((await verify(bucket, named(bucket.server))).stderr).toMatch(/proxy refuses the login/);
    });
  });
});

/** Builds the program with a retention whose day lasts two seconds, and that runs every second. Returns its launcher. */
function buildWithShortRetention(): Promise<string> {
  const folder = join(ROOT, `node_modules/.cache/short-retention-${process.pid}`);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const sources = patchSources("short retention", [
    { file: "backup/archiver/archiver-process.ts", edits: [["retentionDays * DAY_MS", "retentionDays * 2000"]] },
    { file: "backup/archiver/core/retention-time.ts", edits: [["GRACE_MS = 86_400_000", "GRACE_MS = 2000"]] },
    { file: "backup/archiver/archiver.ts", edits: [["PRUNE_MS = 3_600_000", "PRUNE_MS = 1000"]] },
  ]);
  return buildPackage(folder, sources);
}
