/**
 * A test network: each host is a network namespace with a limited link to one switch. There is no route to the outside.
 * The test process reaches every host over a second bridge, which limits and partitions do not affect. Needs root.
 * The namespaces exist only as long as child processes of the test, so a killed run leaves nothing behind.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { configure, requireCloudTools, runTool } from "./tools.ts";
import { enterNetworkOf, FAR_DEVICE, Wire } from "./wire.ts";

const MAX_HOSTS = 32;
/** The last byte of the address of the test process, which creates the network. */
const CREATOR = 254;
/** Each network takes one /24 of 198.18.0.0/16, which is reserved for benchmarks and is not routed. */
const SUBNET_COUNT = 256;
const WITHOUT_IPV6 = "f=/proc/sys/net/ipv6/conf/all/disable_ipv6; [ ! -e $f ] || echo 1 > $f";

export interface NetworkHost {
  readonly address: string;
  /** The name of the host's port on the switch. */
  readonly port: string;
  readonly link: Wire;
}

export class Network {
  /** A process that keeps the switch's network namespace alive until its stdin closes. */
  readonly #holder = spawn("unshare", ["--net", "sh", "-c", `${WITHOUT_IPV6}; echo; exec cat`]);
  readonly #ended = once(this.#holder, "close");
  readonly #switch = enterNetworkOf(this.#holder.pid as number);
  readonly #links: Wire[] = [];
  #hostCount = 0;
  #subnet = "";

  private constructor() {}

  static async create(): Promise<Network> {
    requireCloudTools();
    const network = new Network();
    try {
      await network.#build();
      return network;
    } catch (error) {
      await network.remove();
      throw error;
    }
  }

  async addHost(): Promise<NetworkHost> {
    const number = ++this.#hostCount;
    if (number > MAX_HOSTS) throw new RangeError(`a network has at most ${MAX_HOSTS} hosts`);
    const [address, port] = [this.#addressOf(number), `port${number}`];
    const link = await Wire.create(port, { near: this.#switch });
    this.#links.push(link);
    await runTool([...link.far, "sh", "-c", WITHOUT_IPV6]);
    await configure(this.#switch, [
      `link set ${port} master switch up`,
      `link add direct${number} up master bypass type veth peer name direct netns ${link.pid}`,
    ]);
    const everyHost = Array.from({ length: MAX_HOSTS }, (_, index) => index + 1);
    await configure(link.far, [
      "link set lo up",
      "link set direct up",
      `link set ${FAR_DEVICE} address ${macOf(number)} up`,
      `address add ${address}/32 dev ${FAR_DEVICE}`,
      // Use Cubic for TCP congestion control, because it is the default of most distributions.
      `route add ${this.#addressOf(0)}/24 dev ${FAR_DEVICE} congctl cubic`,
      `route add ${this.#addressOf(CREATOR)} dev direct src ${address}`,
      // Use static neighbour entries. With ARP, a partition would soon cause "no route to host", whereas in a cloud it is silent.
      ...everyHost.map((other) => `neighbour add ${this.#addressOf(other)} lladdr ${macOf(other)} dev ${FAR_DEVICE}`),
    ]);
    return { address, port, link };
  }

  /** Silently drops all packets between the host and each of the others. */
  async cut(host: NetworkHost, others: readonly NetworkHost[]): Promise<void> {
    const pairs = others.map(({ port }) => `{ ${host.port}, ${port} }`);
    await this.#nft(pairs.map((ports) => `add rule bridge network cuts iifname ${ports} oifname ${ports} drop`));
  }

  /** Ends all network partitions that `cut` has created. */
  async heal(): Promise<void> {
    await this.#nft(["flush chain bridge network cuts"]);
  }

  async remove(): Promise<void> {
    await Promise.all(this.#links.map((link) => link.remove()));
    this.#holder.stdin.end();
    await this.#ended;
  }

  async #build(): Promise<void> {
    const isReady = await Promise.race([once(this.#holder.stdout, "data"), this.#ended.then(() => false)]);
    if (!isReady) throw new Error("cannot create a network namespace: a container must be privileged");
    const device = await this.#claimSubnet();
    await configure(this.#switch, [
      "link add switch up type bridge",
      "link add bypass up type bridge",
      "link set creator master bypass up",
    ]);
    await configure(["env"], [`address add ${this.#addressOf(CREATOR)}/24 dev ${device}`, `link set ${device} up`]);
    await this.#nft([
      "add table bridge network",
      "add chain bridge network cuts { type filter hook forward priority 0; }",
    ]);
  }

  /**
   * Claims a free subnet by creating the test process's veth device, and returns the device's name.
   * The name contains the subnet's number, so the kernel refuses a second claim of the same subnet.
   */
  async #claimSubnet(): Promise<string> {
    for (let subnet = 0; ; subnet++) {
      const device = `pika-cloud${subnet}`;
      try {
        await configure(["env"], [`link add ${device} type veth peer name creator netns ${this.#holder.pid}`]);
        this.#subnet = `198.18.${subnet}`;
        return device;
      } catch (error) {
        if (subnet + 1 === SUBNET_COUNT || !String(error).includes("File exists")) throw error;
      }
    }
  }

  #addressOf(number: number): string {
    return `${this.#subnet}.${number}`;
  }

  #nft(commands: readonly string[]): Promise<string> {
    return runTool([...this.#switch, "nft", commands.join("; ")]);
  }
}

function macOf(number: number): string {
  return `02:77:00:00:00:${number.toString(16).padStart(2, "0")}`;
}
