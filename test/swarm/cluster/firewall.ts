/**
 * Simulates network partitions between nodes, managers and etcd members with nftables. All of them use the loopback address, so
 * each connection is marked with the group id of the process that opened it. A partition (a cut) drops packets silently. Clients
 * and the archiver can always reach every process.
 */

import { execFileSync } from "node:child_process";
import type { LinkTraffic } from "../../support/cloud/loopback-link.ts";
import { groupOf } from "./machine-state.ts";

function nft(lines: readonly string[]): void {
  execFileSync("nft", ["-f", "-"], { input: lines.join("\n") });
}

export class Firewall {
  /** The ports of each process, formatted as an nftables set. */
  readonly #ports = new Map<string, string>();

  /** Installs the chains and the marking rules. @param ports the ports on which each process listens for the other processes. */
  start(ports: ReadonlyMap<string, readonly number[]>): void {
    for (const [process, own] of ports) this.#ports.set(process, `{ ${own.join(", ")} }`);
    nft([
      "add table ip swarm",
      "add chain ip swarm marks { type filter hook output priority 0; }",
      "add chain ip swarm cuts { type filter hook input priority 0; }",
      ...ports
        .keys()
        .map(groupOf)
        .map((id) => `add rule ip swarm marks ct state new meta skgid ${id} ct mark set ${id}`),
    ]);
  }

  /** Drops the packets from `senders` to `receivers`, whichever side opened the connection. */
  cutOneWay(senders: readonly string[], receivers: readonly string[]): void {
    nft(this.#match(senders, receivers).map((match) => `add rule ip swarm cuts ${match} drop`));
  }

  /** Returns nftables matches for all traffic between `process` and `others`, in each direction. */
  peerTrafficOf(process: string, others: readonly string[]): LinkTraffic {
    return { outbound: this.#match([process], others), inbound: this.#match(others, [process]) };
  }

  cut(some: readonly string[], others: readonly string[]): void {
    this.cutOneWay(some, others);
    this.cutOneWay(others, some);
  }

  heal(): void {
    nft(["flush chain ip swarm cuts"]);
  }

  #match(senders: readonly string[], receivers: readonly string[]): string[] {
    return senders.flatMap((from) =>
      receivers.flatMap((to) => [
        `ct mark ${groupOf(from)} tcp dport ${this.#ports.get(to)}`,
        `ct mark ${groupOf(to)} tcp sport ${this.#ports.get(from)}`,
      ]),
    );
  }
}
