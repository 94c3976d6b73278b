/**
 * Hosts in network namespaces, each with a limited link to one switch. No route leads out of them. Needs root.
 * The creating process reaches every host over a second bridge, without limits or cuts.
 * Only processes hold the namespaces, and those end with their creator, so a killed run leaves nothing behind.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { configure, requireCloudTools, runTool } from "./tools.ts";
import { enterNetworkOf, FAR_DEVICE, Wire } from "./wire.ts";

const MAX_HOSTS = 32;
/** The creator's address in the subnet. */
const CREATOR = 254;
/** Each network takes one /24 of 198.18.0.0/16, which is reserved for benchmarks and is not routed. */
const SUBNET_COUNT = 256;
const WITHOUT_IPV6 = "f=/proc/sys/net/ipv6/conf/all/disable_ipv6; [ ! -e $f ] || echo 1 > $f";

export interface NetworkHost {
  readonly address: string;
  /** The name of its port on the switch. */
  readonly port: string;
  readonly link: Wire;
}

export class Network {
  /** Holds the switch's namespace until its input ends. */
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
      // Cubic is the default of most distributions.
      `route add ${this.#addressOf(0)}/24 dev ${FAR_DEVICE} congctl cubic`,
      `route add ${this.#addressOf(CREATOR)} dev direct src ${address}`,
      // With ARP, a cut would soon become "no route to host". In a cloud it stays silent.
      ...everyHost.map((other) => `neighbour add ${this.#addressOf(other)} lladdr ${macOf(other)} dev ${FAR_DEVICE}`),
    ]);
    return { address, port, link };
  }

  /** Silently drops all packets between the host and each of the others. */
  async cut(host: NetworkHost, others: readonly NetworkHost[]): Promise<void> {
    const pairs = others.map(({ port }) => `{ ${host.port}, ${port} }`);
    await this.#nft(pairs.map((ports) => `add rule bridge network cuts iifname ${ports} oifname ${ports} drop`));
  }

  /** Ends all cuts. */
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

  /** Creates the creator's device, and returns its name. The name holds the subnet, so no two networks get the same one. */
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
