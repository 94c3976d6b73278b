/**
 * Resolves a host name without a thread: /etc/hosts first, then DNS through c-ares with the search list of /etc/resolv.conf.
 * This is what getaddrinfo does under `hosts: files dns`. Other sources of names, such as mDNS, are not asked.
 */

import type { LookupAddress } from "node:dns";
import { Resolver } from "node:dns/promises";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { codeOf } from "../errors.ts";
import { readTextIfReadable } from "../files/read-file.ts";

/** The options for Node's DNS resolver, c-ares. `timeout` is in ms, and applies to the first try. It doubles with each retry. */
const QUERY_OPTIONS = { timeout: 1000, tries: 3 };
/** The highest `ndots` value in resolv.conf that glibc honours. */
const MAX_NDOTS = 15;
const NOT_FOUND = ["ENOTFOUND", "ENODATA", "EBADNAME"];

export interface NameQuery {
  readonly name: string;
  /** 0 asks for both families. */
  readonly family: 0 | 4 | 6;
  readonly order: "ipv4first" | "ipv6first" | "verbatim";
}

/** @throws an error with the code `ENOTFOUND` or `EAI_AGAIN`, as `dns.lookup` does. */
export async function lookUpDirectly(query: NameQuery): Promise<LookupAddress[]> {
  const listed = findInHosts(readOptional("/etc/hosts"), query.name).filter(
    ({ family }) => query.family === 0 || family === query.family,
  );
  const addresses = listed.length > 0 ? listed : await searchDns(query);
  const isIpv6First = query.order === "verbatim" ? hasIpv6Address() : query.order === "ipv6first";
  return addresses.toSorted((a, b) => (isIpv6First ? b.family - a.family : a.family - b.family));
}

function findInHosts(hosts: string, name: string): LookupAddress[] {
  return splitLines(hosts.toLowerCase()).flatMap(([address = "", ...names]) => {
    const family = isIP(address);
    return family !== 0 && names.includes(name.toLowerCase()) ? [{ address, family }] : [];
  });
}

/** Expands `name` with the search domains. Returns the DNS names to query, in the order that resolv.conf(5) specifies. */
function listCandidates(resolvConf: string, name: string): string[] {
  if (name.endsWith(".")) return [name];
  let domains = hostname().match(/(?<=\.).+/) ?? ([] as string[]);
  let ndots = 1;
  for (const [keyword, ...values] of splitLines(resolvConf)) {
    if (keyword === "search" || keyword === "domain") domains = values;
    const option = keyword === "options" ? values.findLast((value) => /^ndots:\d+$/.test(value)) : undefined;
    if (option !== undefined) ndots = Math.min(MAX_NDOTS, Number(option.slice("ndots:".length)));
  }
  const searched = domains.map((domain) => (domain === "." ? name : `${name}.${domain}`));
  return [...new Set(name.split(".").length > ndots ? [name, ...searched] : [...searched, name])];
}

async function searchDns({ name, family }: NameQuery): Promise<LookupAddress[]> {
  // Create a resolver for each lookup. A reused one would miss changes to the name servers, and would be affected by earlier
  // timeouts for other names.
  const resolver = new Resolver(QUERY_OPTIONS);
  let code = "ENOTFOUND";
  for (const candidate of listCandidates(readOptional("/etc/resolv.conf"), name)) {
    const answers = await Promise.allSettled([
      family === 6 ? [] : resolver.resolve4(candidate),
      family === 4 ? [] : resolver.resolve6(candidate),
    ]);
    const found = answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value : []));
    if (found.length > 0) return found.map((address) => ({ address, family: isIP(address) }));
    const codes = answers.flatMap((answer) => (answer.status === "rejected" ? [codeOf(answer.reason) ?? ""] : []));
    if (codes.some((one) => !NOT_FOUND.includes(one))) code = "EAI_AGAIN";
    // After a timeout, do not try the remaining search domains. The name may well exist in this domain, and a later domain could
    // resolve it to the wrong host.
    if (codes.includes("ETIMEOUT")) break;
  }
  throw Object.assign(new Error(`getaddrinfo ${code} ${name}`), { code, syscall: "getaddrinfo", hostname: name });
}

/** Whether this machine has an IPv6 address that is not link-local. If so, IPv6 results are listed first, as getaddrinfo would do. */
function hasIpv6Address(): boolean {
  const addresses = Object.values(networkInterfaces()).flatMap((some) => some ?? []);
  const external = addresses.filter(({ internal }) => !internal);
  return (external.length > 0 ? external : addresses).some((one) => one.family === "IPv6" && one.scopeid === 0);
}

function splitLines(text: string): string[][] {
  return text.split("\n").map((line) => line.replace(/[#;].*/, "").match(/\S+/g) ?? []);
}

function readOptional(path: string): string {
  return readTextIfReadable(path) ?? "";
}
