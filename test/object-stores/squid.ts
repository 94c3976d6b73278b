/**
 * Debian's Squid on loopback. It demands a login, and passes requests only to the given ports of PROXIED_HOST.
 * Only Squid resolves that name, to 127.0.0.1, so a client that skips the proxy reaches nothing.
 */

import { chmodSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../support/free-port.ts";
import { canRun } from "../support/not-run.ts";
import { startServerChild } from "./server-child.ts";

const SQUID = "/usr/sbin/squid";
export const PROXIED_HOST = "minio.store.test";
/** Another name of 127.0.0.1, which Squid's rules do not allow. */
export const FORBIDDEN_HOST = "forbidden.store.test";
const USER = "pika";
const PASSWORD = "p@ss/w:rd";
/** The output of `openssl passwd -6 -salt pikatest` for PASSWORD. */
const PASSWORD_HASH =
  "$6$pikatest$aOP9VZfk34e6/VUSpJPMXz1s2wBn1aXyPPjYIT4BkAwVSGNIEjyiy6QOr3PG/2hObDeVr1rza0lgUWYVPLUcY.";

export interface Squid {
  /** The proxy's URL with the login, as HTTPS_PROXY takes it. */
  readonly url: string;
  /** The access log, as lines of "METHOD STATUS URL". Squid logs a tunnel only when it closes. */
  readLog(): string[];
  stop(): Promise<void>;
}

/** Whether this machine has Squid. Throws under CI=true where it has not. */
export function hasSquid(): boolean {
  return canRun("tests through Squid", existsSync(SQUID) ? "" : "install Squid (Debian: squid)");
}

function configure(directory: string, port: number, allowedPorts: readonly number[]): string {
  return `
http_port 127.0.0.1:${port}
visible_hostname squid.test
hosts_file ${directory}/hosts
dns_nameservers 127.0.0.1
udp_incoming_address 127.0.0.1
pinger_enable off
auth_param basic program /usr/lib/squid/basic_ncsa_auth ${directory}/passwords
acl store dstdomain -n ${PROXIED_HOST}
acl store_ports port ${allowedPorts.join(" ")}
acl known proxy_auth REQUIRED
http_access deny !known
http_access allow store store_ports
http_access deny all
logformat brief %rm %>Hs %ru
access_log stdio:${directory}/access.log brief
cache_log ${directory}/cache.log
pid_filename none
netdb_filename none
shutdown_lifetime 0 seconds
`;
}

export async function startSquid(allowedPorts: readonly number[]): Promise<Squid> {
  const directory = mkdtempSync(join(tmpdir(), "pika-squid-"));
  // When root starts Squid, it runs as the user `proxy`, which must write the logs.
  chmodSync(directory, 0o777);
  const port = await freePort();
  const read = (name: string) => readFileSync(join(directory, name), "utf8");
  writeFileSync(join(directory, "hosts"), `127.0.0.1 ${PROXIED_HOST} ${FORBIDDEN_HOST}\n`);
  writeFileSync(join(directory, "passwords"), `${USER}:${PASSWORD_HASH}\n`);
  writeFileSync(join(directory, "squid.conf"), configure(directory, port, allowedPorts));
  const stop = await startServerChild({
    // The service name (-n) keeps this Squid's shared memory apart from that of any other.
    command: [SQUID, "-N", "-d", "1", "-n", `pika${process.pid}`, "-f", join(directory, "squid.conf")],
    directory,
    env: {},
    // After SIGKILL, Squid's shared memory would stay in /dev/shm.
    stopSignal: "SIGTERM",
    probe: () => read("cache.log").includes("Accepting HTTP Socket connections"),
  });
  return {
    url: `http://${USER}:${encodeURIComponent(PASSWORD)}@127.0.0.1:${port}`,
    readLog: () => read("access.log").split("\n").slice(0, -1),
    stop,
  };
}
