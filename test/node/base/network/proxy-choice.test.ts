import { expect, test } from "vitest";
import { chooseProxy, type ProxyEnvironment } from "../../../../node/base/network/proxy-choice.ts";

const PROXY = "http://proxy.test:3128";
const choose = (server: string, environment: ProxyEnvironment, proxyUrl?: string) =>
  chooseProxy(server, { proxyUrl, environment });

test.each<[what: string, server: string, environment: ProxyEnvironment, proxy: string | undefined]>([
  ["nothing said", "https://api.test", {}, undefined],
  ["a proxy for everything", "https://api.test:6443", { HTTPS_PROXY: PROXY }, PROXY],
  ["a proxy without a scheme", "https://api.test", { HTTPS_PROXY: "proxy.test:3128" }, PROXY],
  ["a plain server", "http://api.test", { HTTPS_PROXY: "http://other.test", HTTP_PROXY: PROXY }, PROXY],
  ["the loopback", "https://127.0.0.1:6443", { HTTPS_PROXY: PROXY }, undefined],
  ["the loopback by name", "https://localhost:6443", { HTTPS_PROXY: PROXY }, undefined],
  ["the loopback, IPv6", "https://[::1]:6443", { HTTPS_PROXY: PROXY }, undefined],
  ["excepted by name", "https://API.test", { HTTPS_PROXY: PROXY, NO_PROXY: "a, api.test" }, undefined],
  ["excepted by domain", "https://api.in.test", { HTTPS_PROXY: PROXY, NO_PROXY: ".in.test" }, undefined],
  ["excepted by a domain without a dot", "https://api.in.test", { HTTPS_PROXY: PROXY, NO_PROXY: "in.test" }, undefined],
  ["a domain itself is not below it", "https://in.test", { HTTPS_PROXY: PROXY, NO_PROXY: ".in.test" }, PROXY],
  ["a name that only ends alike", "https://main.test", { HTTPS_PROXY: PROXY, NO_PROXY: "in.test" }, PROXY],
  ["excepted by block", "https://10.1.2.3", { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/8" }, undefined],
  ["outside of a block", "https://11.1.2.3", { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/8" }, PROXY],
  ["excepted by IPv6 block", "https://[fd00::1]", { HTTPS_PROXY: PROXY, NO_PROXY: "fd00::/8" }, undefined],
  ["a block that is none", "https://10.1.2.3", { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/99,x/8" }, PROXY],
  ["excepted with the port", "https://api.test", { HTTPS_PROXY: PROXY, NO_PROXY: "api.test:443" }, undefined],
  ["excepted with another port", "https://api.test:6443", { HTTPS_PROXY: PROXY, NO_PROXY: "api.test:443" }, PROXY],
  ["everything excepted", "https://api.test", { HTTPS_PROXY: PROXY, NO_PROXY: "*" }, undefined],
])("%s", (_, server, environment, proxy) => {
  expect(choose(server, environment)).toBe(proxy);
});

test("the kubeconfig's own comes first, whatever is excepted", () => {
  const environment = { HTTPS_PROXY: "http://other.test", NO_PROXY: "*" };
  expect(choose("https://127.0.0.1", environment, PROXY)).toBe(PROXY);
});

test("what does not speak HTTP is refused, with where it was said", () => {
  expect(() => choose("https://api.test", {}, "socks5://proxy.test")).toThrow(
    "proxy-url of the kubeconfig: socks5:// proxies are not supported; use http:// or https://",
  );
  expect(() => choose("https://api.test", {}, "::")).toThrow(/proxy-url of the kubeconfig: a value that is not a URL/);
  expect(() => choose("https://api.test", { HTTPS_PROXY: "socks5://p" })).toThrow(/HTTPS_PROXY: socks5/);
});
