/**
 * A limited link between processes that share the loopback address, such as those of `pika up`. nftables rules divert selected
 * packets from the loopback device through a `Wire` and back. The test must run in its own network namespace.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { configure, requireCloudTools, runTool } from "./tools.ts";
import { FAR_DEVICE, type LinkLimits, Wire } from "./wire.ts";

/** The packets to divert, as nftables match expressions such as `tcp dport 9222`. Each direction has its own bandwidth. */
export interface LinkTraffic {
  readonly outbound: readonly string[];
  readonly inbound: readonly string[];
}

const NEAR_DEVICE = "near";
const [OUTBOUND_MARK, INBOUND_MARK] = [1, 2];
const LOOPBACK_MTU_BYTES = 65_536;
const ETHERNET_MTU_BYTES = 1500;
const NO_IPV6_FOR_NEW_DEVICES = "/proc/sys/net/ipv6/conf/default/disable_ipv6";

export class LoopbackLink {
  readonly wire: Wire;

  private constructor(wire: Wire) {
    this.wire = wire;
  }

  /**
   * Creates the link. A network namespace can have only one.
   * @throws Error if the namespace has a route, as the machine's own namespace does.
   */
  static async create(): Promise<LoopbackLink> {
    requireCloudTools();
    if (readFileSync("/proc/self/net/route", "utf8").trim().includes("\n")) {
      throw new Error("a loopback link changes its network namespace, which must have no route: use unshare --net");
    }
    // If the link's devices had link-local IPv6 addresses, `getaddrinfo` would resolve no name to an IPv4 address.
    if (existsSync(NO_IPV6_FOR_NEW_DEVICES)) writeFileSync(NO_IPV6_FOR_NEW_DEVICES, "1");
    const wire = await Wire.create(NEAR_DEVICE, { isLocal: true });
    await configure(["env"], [`link set ${NEAR_DEVICE} up`, `link set ${FAR_DEVICE} up`]);
    // A packet that returns from the wire is routed again, and the kernel would drop its loopback address as spoofed.
    for (const name of ["route_localnet", "accept_local"]) writeFileSync(`/proc/sys/net/ipv4/conf/lo/${name}`, "1");
    const onArrival = (device: string, rules: readonly string[]) => [
      `add chain netdev link at_${device} { type filter hook ingress device ${device} priority 0; }`,
      ...rules.map((rule) => `add rule netdev link at_${device} ${rule}`),
    ];
    await nft([
      "add table ip link",
      // Priority 10 runs after the chains of priority 0, so a match can use the connection marks that they set.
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

  /** Diverts the matching packets through the link, including those of open connections, and replaces the link's limits. */
  async carry({ outbound, inbound }: LinkTraffic, limits: LinkLimits): Promise<void> {
    await this.wire.limit(limits);
    await configure(["env"], [`link set lo mtu ${ETHERNET_MTU_BYTES}`]);
    await nft([
      ...outbound.map((match) => `add rule ip link traffic ${match} meta mark set ${OUTBOUND_MARK}`),
      ...inbound.map((match) => `add rule ip link traffic ${match} meta mark set ${INBOUND_MARK}`),
    ]);
  }

  /** Stops diverting packets through the link. */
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
