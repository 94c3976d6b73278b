/**
 * A machine for each member of a ProcessCluster: a host on a limited network, with a limited volume, memory and CPU.
 * A machine has its member's name, and keeps its limits when the member restarts. The manager's has only a link. Needs root.
 */

import { present } from "../../../node/base/assert.ts";
import { CpuGroup } from "../limits/cpu-group.ts";
import { MemoryGroup } from "../limits/memory-group.ts";
import { MANAGER, type Machines, type Placement } from "../processes/process-cluster.ts";
import { Network, type NetworkHost } from "./network.ts";
import { Volume, type VolumeKind } from "./volume.ts";
import type { LinkLimits, Wire } from "./wire.ts";

/** The limits with which each machine starts. */
export interface CloudOptions {
  /** Without it, the data lie on the local disk, and have no counts. */
  readonly volume?: VolumeKind | undefined;
  readonly link?: LinkLimits | undefined;
  /** The page cache counts too, as in a container. */
  readonly memoryMib?: number | undefined;
}

interface Machine {
  readonly host: NetworkHost;
  volume?: Volume;
  memory?: MemoryGroup;
  cpu?: CpuGroup;
}

export class Cloud implements Machines {
  readonly #options: CloudOptions;
  readonly #network: Network;
  readonly #machines = new Map<string, Machine>();

  private constructor(options: CloudOptions, network: Network) {
    this.#options = options;
    this.#network = network;
  }

  static async create(options: CloudOptions = {}): Promise<Cloud> {
    return new Cloud(options, await Network.create());
  }

  async place(name: string, dataDirectory: string): Promise<Placement> {
    const { host, memory, cpu } = this.#machines.get(name) ?? (await this.#add(name, dataDirectory));
    const script = [memory?.entrance, cpu?.entrance, 'exec "$0" "$@"'].filter(Boolean).join(" && ");
    // A process that outlived a killed run would keep its namespace, volume and cgroups.
    const launcher = ["setpriv", "--pdeathsig", "SIGKILL", ...host.link.far, "sh", "-c", script] as const;
    return { host: host.address, launcher };
  }

  volume(name: string): Volume {
    return present(this.#machine(name).volume, `a volume of ${name}`);
  }

  link(name: string): Wire {
    return this.#machine(name).host.link;
  }

  memory(name: string): MemoryGroup {
    return present(this.#machine(name).memory, `a memory limit of ${name}`);
  }

  /** Limits a running member, and its later processes. `Infinity` lifts the limit. */
  limitCpu({ name, process }: { name: string; process: { pid: number } }, millicores: number): void {
    const machine = this.#machine(name);
    machine.cpu ??= CpuGroup.create(machine.memory);
    machine.cpu.limit(millicores);
    machine.cpu.add(process.pid);
  }

  /** Silently drops all packets between the machine and each of the others, which may include `manager`. */
  cut(name: string, others: readonly string[]): Promise<void> {
    const hosts = others.filter((other) => other !== name).map((other) => this.#machine(other).host);
    return this.#network.cut(this.#machine(name).host, hosts);
  }

  /** Ends all cuts. */
  heal(): Promise<void> {
    return this.#network.heal();
  }

  /** Lets a killed process end at once, which it cannot while it waits for its volume or its share of CPU. */
  async liftLimits(): Promise<void> {
    const machines = [...this.#machines.values()];
    for (const { cpu } of machines) cpu?.limit(Infinity);
    await Promise.all(machines.map(({ volume }) => volume?.limit("unlimited")));
  }

  async remove(): Promise<void> {
    const machines = [...this.#machines.values()];
    this.#machines.clear();
    await Promise.all([this.#network.remove(), ...machines.map(({ volume }) => volume?.remove())]);
    for (const group of machines.flatMap(({ memory, cpu }) => [memory, cpu])) group?.remove();
  }

  async #add(name: string, dataDirectory: string): Promise<Machine> {
    const { volume, link, memoryMib } = this.#options;
    const machine: Machine = { host: await this.#network.addHost() };
    this.#machines.set(name, machine);
    if (link !== undefined) await machine.host.link.limit(link);
    if (name === MANAGER) return machine;
    if (memoryMib !== undefined) {
      machine.memory = new MemoryGroup(memoryMib * 2 ** 20);
      machine.memory.forbidSwap();
    }
    if (volume !== undefined) {
      machine.volume = await Volume.create(volume);
      machine.volume.linkFrom(dataDirectory);
    }
    return machine;
  }

  #machine(name: string): Machine {
    return present(this.#machines.get(name), `a start of ${name}`);
  }
}
