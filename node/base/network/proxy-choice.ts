/**
 * Chooses the HTTP proxy for a server as kubectl does: a kubeconfig's `proxy-url`, else HTTPS_PROXY (HTTP_PROXY for a
 * plain server) unless NO_PROXY excludes the server. Loopback addresses never use the variables.
 * NO_PROXY: comma-separated hosts, `.domain` or `domain` with all below it, addresses, CIDR blocks, each with an optional
 * port; `*` is everything. Proxies that do not speak HTTP are refused, and no message repeats a proxy's URL.
 */

import { BlockList, isIP } from "node:net";
import { OperatingError } from "../errors.ts";
import { isLoopback } from "./host-port.ts";

const PROXY_VARIABLES = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"] as const;

/** The values of HTTPS_PROXY, HTTP_PROXY and NO_PROXY, keyed by these upper-case names. */
export type ProxyEnvironment = Readonly<Partial<Record<(typeof PROXY_VARIABLES)[number], string>>>;

/**
 * Returns the proxy variables, such as HTTPS_PROXY, that are set in `environment`.
 * An upper-case name takes precedence over its lower-case form.
 */
export function readProxies(environment: Readonly<Record<string, string | undefined>>): ProxyEnvironment {
  const values = PROXY_VARIABLES.map((name) => [name, (environment[name] || environment[name.toLowerCase()])?.trim()]);
  return Object.fromEntries(values.filter(([, value]) => value));
}

export function isProxyVariable(name: string): boolean {
  return PROXY_VARIABLES.some((known) => name === known || name === known.toLowerCase());
}

/**
 * Returns the URL of the proxy through which to reach `server`, or undefined for a direct connection.
 * @throws OperatingError `InvalidOption` if the configured proxy cannot be used.
 */
export function chooseProxy(
  server: string,
  given: { readonly proxyUrl: string | undefined; readonly environment: ProxyEnvironment },
): string | undefined {
  if (given.proxyUrl) return checkProxy(given.proxyUrl, "proxy-url of the kubeconfig");
  const { protocol, hostname, port } = new URL(server);
  const name = protocol === "http:" ? "HTTP_PROXY" : "HTTPS_PROXY";
  const proxy = given.environment[name];
  const host = hostname.replace(/^\[|\]$/g, "").toLowerCase();
  if (!proxy || isLoopback(host)) return undefined;
  const place = { host, port: port || (protocol === "http:" ? "80" : "443") };
  const isExcepted = (given.environment.NO_PROXY ?? "").split(",").some((rule) => excepts(rule.trim(), place));
  return isExcepted ? undefined : checkProxy(proxy.includes("://") ? proxy : `http://${proxy}`, name);
}

function checkProxy(url: string, where: string): string {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  // An unencoded '/', '?', '#' or '\' in the credentials ends the URL's authority early.
  // The text before it would be parsed as the host or port.
  if (/:\/\/.*[/?#\\].*@/.test(url)) {
    throw new OperatingError(
      "InvalidOption",
      `${where}: percent-encode '/', '?', '#' and '\\' in the user and password`,
    );
  }
  if (parsed && /^https?:$/.test(parsed.protocol)) return url;
  const text = `${where}: ${parsed ? `${parsed.protocol}// proxies are` : "a value that is not a URL is"} not supported; use http:// or https://`;
  throw new OperatingError("InvalidOption", text);
}

function excepts(rule: string, { host, port }: { readonly host: string; readonly port: string }): boolean {
  if (rule === "") return false;
  if (rule === "*") return true;
  if (rule.includes("/")) return isInBlock(host, rule);
  const [, bracketed, plain, rulePort] = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d+))?$/.exec(rule) ?? [
    undefined,
    undefined,
    rule,
  ];
  if (rulePort !== undefined && rulePort !== port) return false;
  const wanted = (bracketed ?? plain ?? "").toLowerCase();
  const domain = wanted.replace(/^\*?\./, "");
  return (host === domain && !wanted.startsWith(".")) || host.endsWith(`.${domain}`);
}

function isInBlock(host: string, block: string): boolean {
  const [address = "", bits = ""] = block.split("/");
  const family = isIP(address);
  if (family === 0 || family !== isIP(host) || !/^\d{1,3}$/.test(bits)) return false;
  if (Number(bits) > (family === 4 ? 32 : 128)) return false;
  const kind = family === 4 ? "ipv4" : "ipv6";
  const list = new BlockList();
  list.addSubnet(address, Number(bits), kind);
  return list.check(host, kind);
}
