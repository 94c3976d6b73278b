/** Reports nodes whose disk is slow or has stalled. Pure. */

import { countOf } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { DiskSpeed } from "../../../node/meta/reports/disk-speed.ts";
import type { Member, RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";

export function findSlowDisks({ nodes, previous }: RuleInput): Finding[] {
  const saturated = previous.filter(({ reason }) => reason === "DiskSaturated").flatMap(({ nodes = [] }) => nodes);
  return nodes.flatMap((node) => {
    const { name, load, isAlive, busy } = node;
    // A slow disk often blocks its node for long enough to miss heartbeats.
    const words =
      (isAlive || busy !== undefined) && load?.diskSpeed && describe(load.diskSpeed, saturated.includes(name));
    if (!words) return [];
    return makeFinding("DiskSlow", {
      title: `The disk of ${name} ${words.fault}`,
      text: `the disk of ${name} ${words.fault}: ${words.effect}`,
      remedy: "check the volume, its limits and the kernel log, and replace the node if the fault persists",
      nodes: [name],
      figures: measure(node),
    });
  });
}

function describe(
  speed: DiskSpeed,
  isSaturated: boolean,
): { readonly fault: string; readonly effect: string } | undefined {
  const recovery = "until the disk has been healthy for ten minutes";
  if (speed.stalledMs) return { fault: "is stalled", effect: "its syncs or reads do not return" };
  if (speed.isSlow) return { fault: "is slow", effect: `the node is unfit to lead ${recovery}` };
  if (speed.stallCount) return { fault: "has stalled", effect: `leader balancing skips the node ${recovery}` };
  if (!speed.hasHighLatency || isSaturated) return undefined;
  return { fault: "has a high latency", effect: "the node keeps its slots, because load may be the cause" };
}

function measure({ load, leads }: Member): string[] {
  const { diskLoad: disk, diskSpeed: speed } = load ?? {};
  const figures: string[] = [];
  if (disk?.latencyMs !== undefined) {
    const rates = `${disk.readsPerSecond + disk.writesPerSecond} IOPS and ${formatBytes(disk.bytesPerSecond)}/s`;
    figures.push(`an operation takes ${disk.latencyMs.toFixed(1)} ms, at ${rates}`);
  }
  if (speed?.stallCount) figures.push(`${countOf(speed.stallCount, "stall")} in the last ten minutes`);
  if (leads > 0) figures.push(`the node leads ${countOf(leads, "slot")}`);
  return figures;
}
