import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { KubeconfigCredentials } from "../../../operator/kube/kubeconfig-credentials.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

let directory: string;
beforeEach(() => {
  directory = makeFolder();
});

function write(user: object, more: object = {}): string {
  const file = join(directory, "config");
  const base64 = (text: string) => Buffer.from(text).toString("base64");
  const cluster = { server: "https://example.test:6443/", "certificate-authority-data": base64("authority"), ...more };
  const config = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "c", cluster }],
    users: [{ name: "u", user }],
    contexts: [{ name: "first", context: { cluster: "c", user: "u" } }],
    "current-context": "first",
  };
  writeFileSync(file, JSON.stringify(config));
  return file;
}

test("a kubeconfig's token and CA are loaded, and the file is read again after the API server rejects the token", async () => {
  const credentials = new KubeconfigCredentials({ file: write({ token: "one" }), context: "" });
  expect(await credentials.current()).toMatchObject({
    url: "https://example.test:6443",
    ca: "authority",
    isVerified: true,
    headers: { authorization: "Bearer one" },
  });
  write({ token: "two" });
  credentials.refuse();
  expect((await credentials.current()).headers.authorization).toBe("Bearer two");
});

test("a kubeconfig's client certificate and key are loaded", async () => {
  const base64 = (text: string) => Buffer.from(text).toString("base64");
  const user = { "client-certificate-data": base64("certificate"), "client-key-data": base64("key") };
  const credentials = new KubeconfigCredentials({ file: write(user), context: "first" });
  expect(await credentials.current()).toMatchObject({ certificate: "certificate", key: "key" });
});

test("an unknown kubeconfig context is refused, and the error lists the known ones", () => {
  const file = write({ token: "one" });
  expect(() => new KubeconfigCredentials({ file, context: "other" })).toThrow(
    /no context "other".*its contexts are first/,
  );
});

test("the kubeconfig's proxy takes precedence over the environment's, and an unsupported proxy is refused", async () => {
  const user = { token: "one" };
  const proxies = { HTTPS_PROXY: "http://environment.test" };
  const proxyOf = async (more: object) => {
    const { proxy } = await new KubeconfigCredentials({ file: write(user, more), context: "", proxies }).current();
    return proxy;
  };
  expect(await proxyOf({ "proxy-url": "http://file.test:3128" })).toBe("http://file.test:3128");
  expect(await proxyOf({})).toBe("http://environment.test");
  await expect(proxyOf({ "proxy-url": "socks5://file.test" })).rejects.toThrow(/socks5:\/\/ proxies are not supported/);
});
