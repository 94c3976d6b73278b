/** Lists the parts of `pika report` that are specific to a local cluster, such as its manifests and the metrics of its processes. */

import type { Clock } from "../../../node/base/clock.ts";
import { hostPort } from "../../../node/base/network/host-port.ts";
import { readManifest } from "../../api/v1alpha1/manifest.ts";
import { DEFAULT_HOST } from "../local/host.ts";
import { readFiles } from "../local/manifest-files.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import { dataPart, type ReportPart, readMetrics } from "./report-part.ts";

export function listLocalParts(state: StateDirectory, clock: Clock): ReportPart[] {
  const record = state.readRecord();
  const host = record?.host ?? DEFAULT_HOST;
  const ports = [
    ...(record?.nodes ?? []).map(({ httpPort }, index) => [`node-${index}`, hostPort(host, httpPort)] as const),
    ...(record?.managers ?? []).map((url, index) => [`manager-${index}`, new URL(url).host] as const),
  ];
  return [
    dataPart("resources/manifests.yaml", async () => {
      const { clusters, tables, backups } = readManifest(readFiles([state.manifestFile]));
      return [...clusters, ...tables, ...backups].map(({ object }) => object);
    }),
    dataPart("processes.json", async () => record),
    ...ports.map(([name, address]) => ({
      path: `metrics/${name}.txt`,
      read: (signal: AbortSignal) => readMetrics(address, clock, signal),
    })),
  ];
}
