import { expect, test } from "vitest";
import { chooseProxy, type ProxyEnvironment } from "../../../../node/base/network/proxy-choice.ts";

const PROXY = "http://proxy.test:3128";
const choose = (server: string, environment: ProxyEnvironment, proxyUrl?: string) =>
  chooseProxy(server, { proxyUrl, environment });

test.each<[what: string, server: string, environment: ProxyEnvironment, proxy: string | undefined]>([
  ["no proxy is used if none is configured", "https://api.test", {}, undefined],
  ["HTTPS_PROXY applies to an HTTPS server", "https://api.test:6443", { HTTPS_PROXY: PROXY }, PROXY],
  [
    "a proxy address without a scheme defaults to http://",
    "https://api.test",
    { HTTPS_PROXY: "proxy.test:3128" },
    PROXY,
  ],
  [
    "HTTP_PROXY applies to an HTTP server",
    "http://api.test",
    { HTTPS_PROXY: "http://other.test", HTTP_PROXY: PROXY },
    PROXY,
  ],
  ["127.0.0.1 bypasses the proxy", "https://127.0.0.1:6443", { HTTPS_PROXY: PROXY }, undefined],
  ["localhost bypasses the proxy", "https://localhost:6443", { HTTPS_PROXY: PROXY }, undefined],
  ["::1 bypasses the proxy", "https://[::1]:6443", { HTTPS_PROXY: PROXY }, undefined],
  [
    "NO_PROXY matches a host name in any letter case",
    "https://API.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: "a, api.test" },
    undefined,
  ],
  [
    "NO_PROXY=.domain matches a subdomain",
    "https://api.in.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: ".in.test" },
    undefined,
  ],
  [
    "NO_PROXY=domain matches a subdomain",
    "https://api.in.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: "in.test" },
    undefined,
  ],
  [
    "NO_PROXY=.domain does not match the domain itself",
    "https://in.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: ".in.test" },
    PROXY,
  ],
  [
    "NO_PROXY=in.test does not match main.test",
    "https://main.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: "in.test" },
    PROXY,
  ],
  [
    "NO_PROXY matches an address in a CIDR block",
    "https://10.1.2.3",
    { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/8" },
    undefined,
  ],
  [
    "NO_PROXY does not match an address outside its CIDR block",
    "https://11.1.2.3",
    { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/8" },
    PROXY,
  ],
  [
    "NO_PROXY matches an address in an IPv6 CIDR block",
    "https://[fd00::1]",
    { HTTPS_PROXY: PROXY, NO_PROXY: "fd00::/8" },
    undefined,
  ],
  [
    "an invalid CIDR block in NO_PROXY is ignored",
    "https://10.1.2.3",
    { HTTPS_PROXY: PROXY, NO_PROXY: "10.0.0.0/99,x/8" },
    PROXY,
  ],
  [
    "NO_PROXY=host:443 matches the default HTTPS port",
    "https://api.test",
    { HTTPS_PROXY: PROXY, NO_PROXY: "api.test:443" },
    undefined,
  ],
  [
    "NO_PROXY=host:443 does not match another port",
    "https://api.test:6443",
    { HTTPS_PROXY: PROXY, NO_PROXY: "api.test:443" },
    PROXY,
  ],
  ["NO_PROXY=* disables the proxy", "https://api.test", { HTTPS_PROXY: PROXY, NO_PROXY: "*" }, undefined],
])("%s", (_, server, environment, proxy) => {
  expect(choose(server, environment)).toBe(proxy);
});

test("the kubeconfig's proxy-url overrides HTTPS_PROXY and NO_PROXY", () => {
  const environment = { HTTPS_PROXY: "http://other.test", NO_PROXY: "*" };
  expect(choose("https://127.0.0.1", environment, PROXY)).toBe(PROXY);
});

test("a proxy URL that is not HTTP or HTTPS is rejected with the name of its setting", () => {
  expect(() => choose("https://api.test", {}, "socks5://proxy.test")).toThrow(
    "proxy-url of the kubeconfig: socks5:// proxies are not supported; use http:// or https://",
  );
  expect(() => choose("https://api.test", {}, "::")).toThrow(/proxy-url of the kubeconfig: a value that is not a URL/);
  expect(() => choose("https://api.test", { HTTPS_PROXY: "socks5://p" })).toThrow(/HTTPS_PROXY: socks5/);
});
