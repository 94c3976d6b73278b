/**
 * Cuts between the processes of `pika up`, which all use the loopback address. A connection is marked with the group of the
 * process that opened it. A cut drops packets silently. Clients and the archiver reach every process all the time.
 */

import { execFileSync } from "node:child_process";
import { groupOf } from "./machine-state.ts";
import { clientPortOf, MANAGER_PORT, numberOf } from "./ports.ts";

function nft(lines: readonly string[]): void {
  execFileSync("nft", ["-f", "-"], { input: lines.join("\n") });
}

function portsOf(process: string): string {
  if (!process.startsWith("node-")) return `${MANAGER_PORT}`;
  const port = clientPortOf(numberOf(process));
  return `{ ${port + 1}, ${port + 2} }`;
}

export class Firewall {
  start(processes: readonly string[]): void {
    nft([
      "add table ip swarm",
      "add chain ip swarm marks { type filter hook output priority 0; }",
      "add chain ip swarm cuts { type filter hook input priority 0; }",
      ...processes.map(groupOf).map((id) => `add rule ip swarm marks ct state new meta skgid ${id} ct mark set ${id}`),
    ]);
  }

  /** Drops what some send to others, on the connections that either side has opened. */
  cutOneWay(senders: readonly string[], receivers: readonly string[]): void {
    const rules = senders.flatMap((from) =>
      receivers.flatMap((to) => [
        `ct mark ${groupOf(from)} tcp dport ${portsOf(to)}`,
        `ct mark ${groupOf(to)} tcp sport ${portsOf(from)}`,
      ]),
    );
    nft(rules.map((rule) => `add rule ip swarm cuts ${rule} drop`));
  }

  cut(some: readonly string[], others: readonly string[]): void {
    this.cutOneWay(some, others);
    this.cutOneWay(others, some);
  }

  heal(): void {
    nft(["flush chain ip swarm cuts"]);
  }
}
