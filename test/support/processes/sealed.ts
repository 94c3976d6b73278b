/**
 * Runs a script in new network, mount and pid namespaces, which have no route to the outside. Its processes, mounts and firewall
 * rules disappear when the script exits, or when the process that started it does. This needs root on Linux.
 */

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";

const UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child=SIGKILL", "--mount-proc"];
const SEAL = ["--pdeathsig", "SIGKILL", ...UNSHARE];

/** Returns why this machine cannot run `runSealed`, or "" if it can. */
export function findSealLack(): string {
  const { status } = spawnSync("setpriv", [...SEAL, "sh", "-c", "ip link add type veth && nft add table ip probe"]);
  return status === 0 ? "" : "it needs root on Linux, with ip and nft (Debian: iproute2 nftables)";
}

/** Runs the script, and returns its exit code and standard output. Its standard error goes to this process's. */
export async function runSealed(script: string, input: object): Promise<{ code: number; output: string }> {
  const lack = findSealLack();
  if (lack !== "") throw new Error(`cannot make a network for the cluster: ${lack}`);
  const command = [process.execPath, script, JSON.stringify(input)];
  // Drop the proxy variables, because no proxy is reachable from the new network namespace.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/_proxy$/i.test(name)));
  const child = spawn("setpriv", [...SEAL, ...command], { env, stdio: ["ignore", "pipe", "inherit"] });
  const [chunks, [code]] = await Promise.all([child.stdout.toArray(), once(child, "close")]);
  return { code: code ?? 1, output: Buffer.concat(chunks).toString() };
}

/** Returns, inside the script, the `input` of `runSealed`. @throws Error if the script was not started by `runSealed`. */
export function readSealedInput<T>(): T {
  if (process.pid !== 1) throw new Error("this script changes its network, and must be started by runSealed");
  return JSON.parse(process.argv[2] ?? "") as T;
}

/** Prints the script's result and exits, which also ends all processes that the script has started. */
export function endSealed(output: string, code: number): void {
  process.stdout.write(output, () => process.exit(code));
}
