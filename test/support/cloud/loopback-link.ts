/**
 * A limited link for processes that share the loopback address, as those of `pika up` do. Rules of nftables choose the packets
 * that leave the loopback device, cross a Wire and return. It works only in a network namespace of the test's own.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { configure, requireCloudTools, runTool } from "./tools.ts";
import { FAR_DEVICE, type LinkLimits, Wire } from "./wire.ts";

/** Matches of nftables, such as `tcp dport 9222`. Each direction has its own bandwidth. */
export interface LinkTraffic {
  readonly outbound: readonly string[];
  readonly inbound: readonly string[];
}

const NEAR_DEVICE = "near";
const [OUTBOUND_MARK, INBOUND_MARK] = [1, 2];
const LOOPBACK_MTU_BYTES = 65_536;
const ETHERNET_MTU_BYTES = 1500;

export class LoopbackLink {
  readonly wire: Wire;

  private constructor(wire: Wire) {
    this.wire = wire;
  }

  /** A namespace can have one. @throws Error in a namespace that has a route, such as the machine's own. */
  static async create(): Promise<LoopbackLink> {
    requireCloudTools();
    if (readFileSync("/proc/self/net/route", "utf8").trim().includes("\n")) {
      throw new Error("a loopback link changes its network namespace, which must have no route: use unshare --net");
    }
    const wire = await Wire.create(NEAR_DEVICE, { isLocal: true });
    await configure(["env"], [`link set ${NEAR_DEVICE} up`, `link set ${FAR_DEVICE} up`]);
    // A packet that returns has lost its route, and the kernel would take its loopback address for a forgery.
    for (const name of ["route_localnet", "accept_local"]) writeFileSync(`/proc/sys/net/ipv4/conf/lo/${name}`, "1");
    const onArrival = (device: string, rules: readonly string[]) => [
      `add chain netdev link at_${device} { type filter hook ingress device ${device} priority 0; }`,
      ...rules.map((rule) => `add rule netdev link at_${device} ${rule}`),
    ];
    await nft([
      "add table ip link",
      // It runs after the chains of priority 0, whose marks on connections a match may use.
      "add chain ip link traffic { type filter hook output priority 10; }",
      "add table netdev link",
      ...onArrival("lo", [
        `meta mark ${OUTBOUND_MARK} fwd to ${NEAR_DEVICE}`,
        `meta mark ${INBOUND_MARK} fwd to ${FAR_DEVICE}`,
      ]),
      ...[NEAR_DEVICE, FAR_DEVICE].flatMap((device) =>
        onArrival(device, ["meta protocol ip meta pkttype set host fwd to lo"]),
      ),
    ]);
    return new LoopbackLink(wire);
  }

  /** Adds this traffic to the link, also that of open connections, and replaces the link's limits. */
  async carry({ outbound, inbound }: LinkTraffic, limits: LinkLimits): Promise<void> {
    await this.wire.limit(limits);
    await configure(["env"], [`link set lo mtu ${ETHERNET_MTU_BYTES}`]);
    await nft([
      ...outbound.map((match) => `add rule ip link traffic ${match} meta mark set ${OUTBOUND_MARK}`),
      ...inbound.map((match) => `add rule ip link traffic ${match} meta mark set ${INBOUND_MARK}`),
    ]);
  }

  /** Takes all traffic off the link. */
  async release(): Promise<void> {
    await nft(["flush chain ip link traffic"]);
    await configure(["env"], [`link set lo mtu ${LOOPBACK_MTU_BYTES}`]);
  }

  async remove(): Promise<void> {
    await this.release();
    await nft(["delete table ip link", "delete table netdev link"]);
    await this.wire.remove();
  }
}

function nft(commands: readonly string[]): Promise<string> {
  return runTool(["nft", commands.join("; ")]);
}
