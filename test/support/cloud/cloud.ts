/**
 * Gives each member of a ProcessCluster a simulated cloud machine: a network host with a limited link, volume, memory and CPU.
 * A machine is named after its member, and keeps its limits when the member restarts.
 * The manager's machine has no volume and no memory limit. Needs root.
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
  /** The volume for each node's data. If absent, the data stays on the local disk, and disk operations are not counted. */
  readonly volume?: VolumeKind | undefined;
  readonly link?: LinkLimits | undefined;
  /** The memory limit of each node. As in a container, the page cache counts towards it. */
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
    // Kill the process when its parent dies. Otherwise it would keep its namespace, volume and cgroups after a killed test run.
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

  /** Limits the CPU of a running member, also after the member restarts. `Infinity` lifts the limit. */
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

  /** Ends all network partitions that `cut` has created. */
  heal(): Promise<void> {
    return this.#network.heal();
  }

  /** Lifts all CPU and volume limits. A killed process cannot exit while it waits for disk I/O or for its CPU quota. */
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
