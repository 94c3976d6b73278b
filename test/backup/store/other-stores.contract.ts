/**
 * Tests the S3 store against imitations of other vendors' stores, of STS and of KMS, and behind proxies.
 * s3-store.test.ts runs these tests, because it starts the real S3 server to which the imitations forward their requests.
 * DNS is mocked, so that every host name resolves to 127.0.0.1.
 */

import dns from "node:dns";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import tls from "node:tls";
import { inspect } from "node:util";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import type { ClientOptions } from "../../../backup/store/s3-client.ts";
import { type S3Proxy, type S3Refusal, startS3Proxy } from "../../support/backup/s3-proxy.ts";
import { S3_DOMAIN, type S3Server } from "../../support/backup/s3-server.ts";
import { refusal, STORE_IMITATIONS } from "../../support/backup/store-imitations.ts";
import { type StsServer, startStsServer } from "../../support/backup/sts-server.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { startForwardProxy } from "../../support/network/forward-proxy.ts";
import { describeObjectStore } from "./object-store.contract.ts";

type Open = (changes: Partial<ClientOptions>) => Promise<ObjectStore>;

const BYTES = Buffer.from("bytes");
const STS_HOST = "sts.test";
const LOGIN = "me:hidden@/:ü";
const URL_LOGIN = `me:${encodeURIComponent("hidden@/:ü")}@`;

let authority: TestCa;
let front: S3Proxy;
let sts: StsServer;
let directory: string;
let server: S3Server;
let open: (changes?: Partial<ClientOptions>) => Promise<ObjectStore>;

function write(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

async function expectFailure(call: Promise<unknown>, code: string, text: RegExp): Promise<void> {
  const error = await call.catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ name: "OperatingError", code, message: expect.stringMatching(text) });
  expect(inspect(error, { depth: 10 })).not.toMatch(/hidden|pika-test-/);
}

async function expectRoundTrip(store: ObjectStore): Promise<void> {
  await store.put("a/b", BYTES);
  expect(await store.get("a/b")).toEqual(BYTES);
  expect(await store.listFolders("")).toEqual(["a"]);
}

async function startProxy(options: Parameters<typeof startForwardProxy>[0] = {}) {
  const proxy = await startForwardProxy({ login: LOGIN, ...options });
  onTestFinished(proxy.close);
  return { proxy, url: proxy.url.replace("//", `//${URL_LOGIN}`) };
}

function useWebIdentity(): void {
  vi.stubEnv("AWS_ACCESS_KEY_ID", "");
  vi.stubEnv("AWS_ROLE_ARN", "arn:aws:iam::111122223333:role/pika");
  vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", write("token", "hidden-token"));
}

function describeImitations(): void {
  for (const [name, { settings, createRule }] of Object.entries(STORE_IMITATIONS)) {
    const openImitation = () => {
      front.setRule(createRule());
      return open(settings);
    };
    describeObjectStore(`an imitation of ${name}`, openImitation, { isBrief: true });
  }

  test.each([
    ["Alibaba OSS", { addressingStyle: "" }, "BadStoreEndpoint", /path-style.*set addressingStyle .* to VirtualHost/],
    ["Tencent COS", { addressingStyle: "Path" }, "BadStoreEndpoint", /set addressingStyle .* to VirtualHost/],
    ["Ceph RGW without rgw_dns_name", { addressingStyle: "VirtualHost" }, "BucketNotFound", /addressingStyle/],
    ["Cloudflare R2", { region: "eu-central-1" }, "BadStoreRegion", /set the region/],
    ["Cloudflare R2", { sseAlgorithm: "aws:kms" }, "EncryptionRefused", /aws:kms .*serverSideEncryption/],
    ["MinIO with Object Lock and without a KMS", { sseAlgorithm: "AES256" }, "EncryptionRefused", /KMS is not conf/],
  ] as const)("the error names the setting to fix if %s is used with %j", async (name, changes, code, text) => {
    const { settings, createRule } = STORE_IMITATIONS[name];
    front.setRule(createRule());
    await expectFailure((await open({ ...settings, ...changes })).put("a/b", BYTES), code, text);
  });
}

function describeEncryption(): void {
  test("sends encryption headers only with PUTs, including a PUT that is retried with a checksum", async () => {
    const seen: string[] = [];
    const needsMd5 = STORE_IMITATIONS["AWS S3 with Object Lock"].createRule();
    front.setRule((request: IncomingMessage) => {
      const { "x-amz-server-side-encryption": algorithm, "x-amz-server-side-encryption-aws-kms-key-id": key } =
        request.headers;
      seen.push(`${request.method} ${algorithm} ${key}`);
      return needsMd5(request) ?? refusal(404, "NoSuchKey");
    });
    const store = await open({ region: "eu-central-1", sseAlgorithm: "aws:kms", sseKmsKeyId: "alias/pika" });
    await expect(store.put("a/b", BYTES)).rejects.toThrow("NoSuchKey");
    await store.get("a/b");
    await store.delete("a/b");
    const [put, none] = ["PUT aws:kms alias/pika", "undefined undefined"];
    expect(seen).toEqual([put, put, `GET ${none}`, `DELETE ${none}`]);
  });

  const denied = (action: string) => refusal(403, "AccessDenied", `User: x is not authorized to perform: ${action}`);
  test.each<["put" | "get", S3Refusal, string, RegExp]>([
    ["put", denied("kms:GenerateDataKey"), "KmsAccessDenied", /allow kms:GenerateDataKey/],
    ["get", denied("kms:Decrypt"), "KmsAccessDenied", /allow kms:Decrypt/],
    ["put", denied("s3:PutObject"), "StoreAccessDenied", /s3:PutObject.*demands encryption/],
    ["put", refusal(400, "KMS.DisabledException"), "KmsKeyUnusable", /is disabled.*enable it/],
    ["get", refusal(400, "KMS.DisabledException"), "KmsKeyUnusable", /is disabled.*enable it/],
    ["get", refusal(400, "KMS.KMSInvalidStateException"), "KmsKeyUnusable", /pending deletion/],
    ["put", refusal(400, "KMS.NotFoundException"), "KmsKeyUnusable", /does not exist.*kmsKeyID/],
    ["get", refusal(404, "kms:KeyNotFound"), "KmsKeyUnusable", /does not exist.*key that encrypted it/],
    ["put", refusal(400, "KMS.ThrottlingException"), "StoreUnavailable", /quota of KMS/],
    ["get", refusal(400, "ExpiredToken"), "StoreCredentialsRefused", /have expired.*AWS_SESSION_TOKEN/],
  ])("a %s that gets the response %j fails with %s", async (method, reply, code, text) => {
    front.setRule(() => reply);
    const store = await open();
    await expectFailure(method === "put" ? store.put("a/b", BYTES) : store.get("a/b"), code, text);
  });
}

function describeSts(): void {
  test("assumes a role through a proxy", async () => {
    const { proxy, url } = await startProxy();
    useWebIdentity();
    await expectRoundTrip(await open({ proxies: { HTTPS_PROXY: url, NO_PROXY: S3_DOMAIN } }));
    expect([sts.actions, proxy.asked]).toEqual([["AssumeRoleWithWebIdentity"], [`${STS_HOST}:${sts.port}`]]);
  });

  test("with a private CA file, trusts the system's CAs for STS but not for the store", async () => {
    const system = tls.getCACertificates();
    tls.setDefaultCACertificates([authority.ca]);
    onTestFinished(() => tls.setDefaultCACertificates(system));
    useWebIdentity();
    const store = await open({ caFile: write("other.crt", (await TestCa.create("other")).ca) });
    await expectFailure(store.get("a/b"), "StoreCertificateUntrusted", /\d: the server's certificate/);
    expect(sts.actions).toEqual(["AssumeRoleWithWebIdentity"]);
  });

  test.each([
    [refusal(403, "AccessDenied"), "StoreCredentialsRefused", /STS .*403 AccessDenied.*trust policy/],
    [refusal(400, "ExpiredTokenException"), "StoreCredentialsRefused", /STS .*renew the token/],
    [refusal(400, "InvalidIdentityToken", "hidden-token"), "StoreCredentialsRefused", /STS .*OIDC provider/],
    [refusal(403, "RegionDisabledException"), "StoreCredentialsRefused", /activate STS/],
  ])("a web identity login that STS answers with %j fails with %s", async (reply, code, text) => {
    useWebIdentity();
    sts.refusal = reply;
    await expectFailure((await open()).get("a/b"), code, text);
  });

  test("the error mentions STS if the role of an AWS profile cannot be assumed", async () => {
    const source = "[profile source]\naws_access_key_id = id\naws_secret_access_key = hidden";
    const role = "[profile role]\nrole_arn = arn:aws:iam::111122223333:role/pika\nsource_profile = source";
    vi.stubEnv("AWS_CONFIG_FILE", write("config", `${source}\n${role}\n`));
    vi.stubEnv("AWS_PROFILE", "role");
    vi.stubEnv("AWS_ACCESS_KEY_ID", "");
    sts.refusal = refusal(403, "AccessDenied");
    await expectFailure((await open()).get("a/b"), "StoreCredentialsRefused", /STS .*sts:AssumeRole for/);
    expect(sts.actions).toEqual(["AssumeRole"]);
  });

  test("reports a missing web identity token, an untrusted STS certificate and a proxy that blocks STS", async () => {
    const { proxy, url } = await startProxy();
    proxy.refusal = 403;
    useWebIdentity();
    await expectFailure((await open({ caFile: "" })).get("a"), "StoreCertificateUntrusted", /STS .*certificate/);
    const behindProxy = await open({ proxies: { HTTPS_PROXY: url } });
    await expectFailure(behindProxy.get("a"), "ProxyRefused", /STS .*refuses to connect to sts\.test/);
    vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", join(directory, "absent"));
    await expectFailure((await open()).get("a"), "StoreCredentialsMissing", /token cannot be read.*absent/);
  });
}

function describeProxies(): void {
  const plain = () => ({ endpoint: `http://${S3_DOMAIN}:${server.port}` });
  const secure = () => ({ addressingStyle: "VirtualHost" });
  const ROUTES = [
    ["HTTPS_PROXY", secure],
    ["HTTP_PROXY", plain],
  ] as const;

  describe.each(ROUTES)("%s", (variable, settings) => {
    const openBehind = (url: string, more = {}) => open({ ...settings(), proxies: { [variable]: url }, ...more });

    test.each(["http", "https"])(
      "requests go through an authenticated %s:// proxy, except to hosts in NO_PROXY",
      async (scheme) => {
        const { proxy, url } = await startProxy(scheme === "https" ? { tls: await authority.issue("proxy") } : {});
        await expectRoundTrip(await open({ ...settings(), proxies: { [variable]: url, NO_PROXY: `x, ${S3_DOMAIN}` } }));
        expect(proxy.asked).toEqual([]);
        await expectRoundTrip(await openBehind(url));
        const expected = variable === "HTTP_PROXY" ? [S3_DOMAIN, S3_DOMAIN, S3_DOMAIN] : [`archive.${S3_DOMAIN}`];
        expect(proxy.asked.map((address) => address.split(":")[0])).toEqual(expected);
      },
    );

    test("errors caused by the proxy name the proxy, and omit its password", async () => {
      const { proxy, url } = await startProxy();
      const get = async (proxyUrl: string, more = {}) => (await openBehind(proxyUrl, more)).get("a/b");
      await expectFailure(get(url.replace("me:", "you:")), "ProxyRefused", /refuses the login.*http:\/\/127/);
      await expectFailure(get(url.replace("me:", "me%:")), "ProxyRefused", /refuses the login/);
      await expectFailure(get(url.replace("http:", "socks5:")), "InvalidOption", /_PROXY: socks5/);
      await expectFailure(get("http://hidden:1/hidden@127.0.0.1:1"), "InvalidOption", /percent-encode/);
      const untrusted = await startProxy({ tls: await authority.issue("proxy") });
      await expectFailure(get(untrusted.url, { caFile: "" }), "StoreCertificateUntrusted", /proxy.*--ca-file/);
      proxy.refusal = 403;
      await expectFailure(get(url), "ProxyRefused", /NO_PROXY/);
      proxy.refusal = 502;
      await expectFailure(get(url), "StoreUnreachable", /the proxy cannot reach/);
      proxy.refusal = "silent";
      const silence = variable === "HTTP_PROXY" ? /in time, through the proxy/ : /to the proxy failed \(.*timed out/;
      await expect(get(url, { idleTimeoutMs: 20 })).rejects.toThrow(silence);
      proxy.close();
      await expectFailure(get(url), "StoreUnreachable", /ECONNREFUSED.*through the proxy/);
    });
  });
}

export function describeOtherStores(getServer: () => S3Server, openOnServer: Open): void {
  describe("behind a TLS proxy with a host name", () => {
    beforeAll(async () => {
      server = getServer();
      authority = await TestCa.create("test CA");
      directory = mkdtempSync(join(tmpdir(), "pika-stores-"));
      const certificate = await authority.issue("s3", { names: [S3_DOMAIN, `*.${S3_DOMAIN}`, STS_HOST] });
      front = await startS3Proxy(server.port, certificate);
      const { AWS_ACCESS_KEY_ID: id = "", AWS_SECRET_ACCESS_KEY: secret = "" } = server.env;
      sts = await startStsServer(certificate, { id, secret });
      const access = { endpoint: front.endpoint.replace("127.0.0.1", S3_DOMAIN), caFile: write("ca", authority.ca) };
      open = (changes) => openOnServer({ ...access, ...changes });
    });
    beforeEach(() => {
      const { lookup } = dns;
      const spy = vi
        .spyOn(dns, "lookup")
        .mockImplementation(((_name: string, ...rest: [object, () => void]) =>
          lookup("127.0.0.1", ...rest)) as typeof lookup);
      vi.stubEnv("AWS_ENDPOINT_URL_STS", `https://${STS_HOST}:${sts.port}`);
      front.setRule(undefined);
      sts.refusal = undefined;
      sts.actions.length = 0;
      return () => spy.mockRestore();
    });
    afterAll(async () => {
      sts.close();
      await front.stop();
      rmSync(directory, { recursive: true });
    });
    describeImitations();
    describeEncryption();
    describeSts();
    describeProxies();
  });
}
