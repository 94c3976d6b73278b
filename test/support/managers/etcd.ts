/**
 * A real single-member etcd for tests, in a temporary directory and on ephemeral loopback ports.
 * The binary is the one that `make test-tools` built, or else an etcd 3.6 on the PATH.
 * If there is neither, the tests that need etcd are skipped with a notice. With CI=true, they fail instead.
 */

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { OperatingError } from "../../../node/base/errors.ts";
import { programPath } from "../../kube/tool-cache.ts";
import { freePort } from "../free-port.ts";
import type { TestCertificate } from "../network/certificates.ts";
import { canRun } from "../not-run.ts";
import { waitFor } from "../wait-for.ts";

export interface Etcd {
  readonly url: string;
  /** Replaces the server certificate of an etcd that uses TLS. New connections get the new certificate. */
  show(server: TestCertificate): Promise<void>;
  /** Freezes the process until `resume`. Once the promise resolves, requests hang instead of being answered or refused. */
  pause(): Promise<void>;
  resume(): void;
  /** Stops the process, lets `change` read or replace its data directory, and starts it again at the same address. */
  restart(change: (dataDirectory: string) => void): Promise<void>;
  stop(): Promise<void>;
}

/** Returns the path of the etcd binary. */
export function etcdProgram(): string {
  return programPath("etcd");
}

/** Returns whether this machine has an etcd binary. With CI=true, throws instead of returning false. */
export function hasEtcd(): boolean {
  const isThere = spawnSync(etcdProgram(), ["--version"], { stdio: "ignore" }).status === 0;
  const advice = "no etcd 3.6: run make test-tools (needs Go), or have one on the PATH";
  return canRun("tests on a real etcd", isThere ? "" : advice);
}

/** The PEM files for an etcd that serves TLS and requires a client certificate. */
export interface EtcdTls {
  readonly ca: string;
  readonly server: TestCertificate;
  readonly client: TestCertificate;
}

/** Starts an empty etcd and waits until it is healthy. @param host the host name in etcd's URL, used only with TLS. */
export async function startEtcd(tls?: EtcdTls, host: "localhost" | "127.0.0.1" = "localhost"): Promise<Etcd> {
  const directory = await mkdtemp(join(tmpdir(), "pika-etcd-"));
  const secure = tls ? await writeTlsFiles(directory, tls) : [];
  for (let attempt = 0; ; attempt++) {
    const [client, peer] = [await freePort(), await freePort()];
    const url = tls ? `https://${host}:${client}` : `http://127.0.0.1:${client}`;
    const own = ["--data-dir", join(directory, String(attempt)), ...secure];
    // etcd's listen URLs must contain an IP address, not a host name.
    const listen = url.replace("localhost", "127.0.0.1");
    let child = spawnEtcd(own, listen, `http://127.0.0.1:${peer}`);
    const isSettled = async () => child.exitCode !== null || (await isHealthy(url, tls));
    const isUp = await waitFor(isSettled, { what: `etcd at ${url} to be healthy` }).then(
      () => child.exitCode === null,
      async (error) => {
        child.kill("SIGKILL");
        await rm(directory, { recursive: true, force: true });
        throw error;
      },
    );
    // Another process may have taken a port between finding it free and using it.
    if (!isUp && attempt < 5) continue;
    if (!isUp) throw new OperatingError("NoEtcd", "etcd ended at its start six times");
    return {
      url,
      show: (server) => writeServerFiles(directory, server),
      pause: async () => {
        child.kill("SIGSTOP");
        await waitFor(() => isStopped(child.pid as number), { what: "etcd to stop" });
      },
      resume: () => child.kill("SIGCONT"),
      restart: async (change) => {
        child.kill("SIGTERM");
        await once(child, "exit");
        change(join(directory, String(attempt)));
        child = spawnEtcd(own, listen, `http://127.0.0.1:${peer}`);
        await waitFor(() => isHealthy(url, tls), { what: `etcd at ${url} to be healthy again` });
      },
      stop: async () => {
        const ended = new Promise((resolve) => child.once("exit", resolve));
        if (child.exitCode === null && child.signalCode === null) {
          child.kill("SIGKILL");
          await ended;
        }
        await rm(directory, { recursive: true, force: true });
      },
    };
  }
}

function spawnEtcd(own: readonly string[], client: string, peer: string): ChildProcess {
  const args = [
    ["--name", "test"],
    own,
    ["--listen-client-urls", client],
    ["--advertise-client-urls", client],
    ["--listen-peer-urls", peer],
    ["--initial-advertise-peer-urls", peer],
    ["--initial-cluster", `test=${peer}`],
    ["--unsafe-no-fsync"],
    ["--log-level", "error"],
  ];
  return spawn(etcdProgram(), args.flat(), { stdio: "ignore" });
}

/** Writes the CA, the server certificate and its key to `directory`, and returns the etcd flags that name these files. */
async function writeTlsFiles(directory: string, tls: EtcdTls): Promise<string[]> {
  const [ca, cert, key] = ["ca.crt", "server.crt", "server.key"].map((name) => join(directory, name)) as [
    string,
    string,
    string,
  ];
  await writeFile(ca, tls.ca);
  await writeServerFiles(directory, tls.server);
  return ["--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key];
}

/** Writes the server's certificate and key. etcd reads both files again for each TLS handshake. */
async function writeServerFiles(directory: string, { cert, key }: TestCertificate): Promise<void> {
  await writeFile(join(directory, "server.key"), key);
  await writeFile(join(directory, "server.crt"), cert);
}

async function isHealthy(url: string, tls: EtcdTls | undefined): Promise<boolean> {
  try {
    return (await askEtcd(`${url}/health`, { tls })).includes('"true"');
  } catch {
    return false;
  }
}

/** Sends etcd a GET, or a POST of `body` as JSON, and returns the body of the response. */
export function askEtcd(
  url: string,
  options: { readonly tls?: EtcdTls | undefined; readonly body?: unknown } = {},
): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const { tls, body } = options;
  const secure = tls ? { ca: tls.ca, cert: tls.client.cert, key: tls.client.key } : {};
  const request = (tls ? https : http).request(
    url,
    { ...secure, method: body === undefined ? "GET" : "POST", timeout: 1000 },
    (response) => {
      const parts: Buffer[] = [];
      response.on("data", (part: Buffer) => parts.push(part));
      response.on("end", () => resolve(Buffer.concat(parts).toString()));
      response.on("error", reject);
    },
  );
  request.on("timeout", () => request.destroy(new OperatingError("NoEtcd", `${url} does not answer`)));
  request.on("error", reject);
  request.end(body === undefined ? undefined : JSON.stringify(body));
  return promise;
}

/** Returns whether all threads of the process have stopped. After SIGSTOP, the threads stop one at a time. */
function isStopped(pid: number): boolean {
  const tasks = `/proc/${pid}/task`;
  if (!existsSync(tasks))
    return spawnSync("ps", ["-o", "stat=", "-p", `${pid}`], { encoding: "utf8" }).stdout.startsWith("T");
  return readdirSync(tasks).every((task) => /^State:\tT/m.test(readFileSync(`${tasks}/${task}/status`, "utf8")));
}
