/**
 * Cuts between the nodes, managers and etcd members, which all use the loopback address. A connection is marked with the group of the
 * process that opened it. A cut drops packets silently. Clients and the archiver reach every process all the time.
 */

import { execFileSync } from "node:child_process";
import type { LinkTraffic } from "../../support/cloud/loopback-link.ts";
import { groupOf } from "./machine-state.ts";

function nft(lines: readonly string[]): void {
  execFileSync("nft", ["-f", "-"], { input: lines.join("\n") });
}

export class Firewall {
  /** As a set of nft, by process. */
  readonly #ports = new Map<string, string>();

  /** @param ports by process, those at which the other processes reach it. */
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

  /** Drops what some send to others, on the connections that either side has opened. */
  cutOneWay(senders: readonly string[], receivers: readonly string[]): void {
    nft(this.#match(senders, receivers).map((match) => `add rule ip swarm cuts ${match} drop`));
  }

  /** All that a process exchanges with these others. */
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
