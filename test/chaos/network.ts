/**
 * A network namespace for each process, with the sealed script as the router between them. A cut drops packets in silence, as
 * a lost cable does. The script's own clients reach every process all the time.
 */

import assert from "node:assert";
import { execFile } from "node:child_process";
import { networkInterfaces } from "node:os";
import { promisify } from "node:util";

const RULES = `table ip chaos {
  chain cuts { type filter hook forward priority 0; }
}`;

async function shell(lines: readonly string[]): Promise<void> {
  await promisify(execFile)("sh", ["-ec", lines.join("\n")]);
}

export class Network {
  readonly #names: readonly string[];

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  async start(): Promise<void> {
    assert.deepEqual(networkInterfaces(), {}, "only a new network namespace may be changed");
    const hosts = this.#names.flatMap((name, index) => [
      `ip netns add ${name}`,
      `ip link add ${name} up type veth peer name eth0 netns ${name}`,
      `ip address add 10.0.${index}.1/24 dev ${name}`,
      `ip -n ${name} -batch - <<END`,
      "link set lo up",
      "link set eth0 up",
      `address add ${this.addressOf(name)}/24 dev eth0`,
      `route add default via 10.0.${index}.1`,
      "END",
    ]);
    const router = ["echo 1 > /proc/sys/net/ipv4/ip_forward", `echo '${RULES}' | nft -f -`];
    await shell(["mount -t tmpfs tmpfs /run", ...router, ...hosts]);
  }

  addressOf(name: string): string {
    return `10.0.${this.#names.indexOf(name)}.2`;
  }

  /** The command that runs a command at this name's address. */
  enter(name: string, command: readonly string[]): string[] {
    return ["nsenter", `--net=/run/netns/${name}`, ...command];
  }

  /** Drops what some send to others; the other direction stays. */
  cutOneWay(from: readonly string[], to: readonly string[]): Promise<void> {
    return shell([`nft '${this.#rule(from, to)}'`]);
  }

  /** Drops both directions. @param others by default all the rest. */
  cut(some: readonly string[], others: readonly string[] = this.allBut(some)): Promise<void> {
    return shell([`nft '${this.#rule(some, others)}; ${this.#rule(others, some)}'`]);
  }

  allBut(some: readonly string[]): string[] {
    return this.#names.filter((name) => !some.includes(name));
  }

  heal(): Promise<void> {
    return shell(["nft flush chain ip chaos cuts"]);
  }

  #rule(from: readonly string[], to: readonly string[]): string {
    const set = (names: readonly string[]) => `{ ${names.map((name) => this.addressOf(name)).join(", ")} }`;
    return `add rule ip chaos cuts ip saddr ${set(from)} ip daddr ${set(to)} drop`;
  }
}
