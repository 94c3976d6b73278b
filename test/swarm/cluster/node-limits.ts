/**
 * Throttles the volumes, network links and CPU of a seed's nodes, and stalls their disk calls.
 * The parent of sealed-seed.ts creates and removes the volumes and cgroups, because they would outlive the seed's namespaces.
 */

import { present } from "../../../node/base/assert.ts";
import { type LinkTraffic, LoopbackLink } from "../../support/cloud/loopback-link.ts";
import { type StallOptions, stallDiskCalls } from "../../support/cloud/stall.ts";
import { Volume, type VolumeKind } from "../../support/cloud/volume.ts";
import type { LinkLimits } from "../../support/cloud/wire.ts";
import { CpuGroup } from "../../support/limits/cpu-group.ts";
import { ALL_NODES } from "./ports.ts";

/** The paths of each node's volume and CPU cgroup. A seed gets them only if one of its faults needs them. */
export interface Equipment {
  readonly volumes?: Readonly<Record<string, string>>;
  readonly cpuGroups?: Readonly<Record<string, string>>;
}

/** The kind of volume that the nodes have while no fault throttles it. */
const USUAL_VOLUME = "gp3";
/**
 * The size of a node's volume. After ext4's journal and inodes, it has about as much room as the tmpfs that nodes otherwise use.
 */
const VOLUME_BYTES = 220 * 2 ** 20;

/** Creates volumes and cgroups for a seed. Call it in the parent of sealed-seed.ts, and run `cleanup` after that script ends. */
export async function createEquipment(
  needs: readonly (keyof Equipment)[],
  cleanup: AsyncDisposableStack,
): Promise<Equipment> {
  const [volumes, cpuGroups]: [Record<string, string>, Record<string, string>] = [{}, {}];
  for (const node of ALL_NODES) {
    if (needs.includes("volumes"))
      volumes[node] = cleanup.adopt(await Volume.create(USUAL_VOLUME, VOLUME_BYTES), (one) => one.remove()).home;
    if (needs.includes("cpuGroups")) cpuGroups[node] = cleanup.adopt(CpuGroup.create(), (one) => one.remove()).path;
  }
  return { volumes, cpuGroups };
}

export class NodeLimits {
  readonly #equipment: Equipment;
  readonly #lifts: (() => Promise<void> | void)[] = [];
  #link: LoopbackLink | undefined;

  constructor(equipment: Equipment) {
    this.#equipment = equipment;
  }

  findVolume(node: string): Volume | undefined {
    const home = this.#equipment.volumes?.[node];
    return home === undefined ? undefined : new Volume(home);
  }

  async limitVolume(node: string, kind: VolumeKind): Promise<void> {
    const volume = present(this.findVolume(node), `the volume of ${node}`);
    this.#lifts.push(() => volume.limit(USUAL_VOLUME));
    await volume.dropPageCache();
    await volume.limit(kind);
  }

  /** Throttles the given traffic. Returns a function that counts the bytes that have crossed the link since this call. */
  async limitLink(traffic: LinkTraffic, limits: LinkLimits): Promise<() => number> {
    this.#link ??= await LoopbackLink.create();
    const link = this.#link;
    const countBytes = () => link.wire.counts.sentBytes + link.wire.counts.receivedBytes;
    const bytesBefore = countBytes();
    this.#lifts.push(() => link.release());
    await link.carry(traffic, limits);
    return () => countBytes() - bytesBefore;
  }

  limitCpu({ node, pid }: { readonly node: string; readonly pid: number }, millicores: number): void {
    const group = new CpuGroup(present(this.#equipment.cpuGroups?.[node], `the cgroup of ${node}`));
    this.#lifts.push(() => group.limit(Infinity));
    group.limit(millicores);
    group.add(pid);
  }

  async stallDisk(pid: number, options: StallOptions): Promise<void> {
    this.#lifts.push(await stallDiskCalls(pid, options));
  }

  /** Ends all limits and stalls. */
  async lift(): Promise<void> {
    for (const lift of this.#lifts.splice(0)) await lift();
  }
}
