/** Reads the settings that a PikaCluster must keep if it adopts the cluster in a metadata store. Writes nothing. */

import compareVersions from "semver/functions/compare.js";
import parseVersion from "semver/functions/valid.js";
import { codeOf } from "../../../node/base/errors.ts";
import type { FoundCluster } from "../core/store-refusal.ts";
import type { MetadataKeys } from "./keys.ts";
import type { MetadataStore } from "./metadata-store.ts";
import { decodeRecord } from "./records.ts";

/**
 * Returns the newest version among the cluster's nodes, and their TLS mode. A value is absent if the store does not have it.
 * @throws OperatingError if the store fails.
 */
export async function readFoundSettings(store: MetadataStore, keys: MetadataKeys): Promise<Omit<FoundCluster, "id">> {
  const [settings, nodes] = await Promise.all([store.get(keys.settings), store.list(keys.nodes)]);
  const versions = nodes.entries.flatMap((entry) => {
    const record = unlessBad(() => decodeRecord("node", entry));
    return record === undefined || record.node.state === "retired" ? [] : (parseVersion(record.programVersion) ?? []);
  });
  const spec = settings && unlessBad(() => decodeRecord("settings", settings))?.desired?.spec;
  return {
    version: versions.sort(compareVersions).at(-1),
    tlsMode: spec && String(spec.nodeConfig?.tlsMode ?? "disabled"),
  };
}

/** Another cluster's records may be from a newer release. That must not hide the refusal. */
function unlessBad<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (codeOf(error) !== "BadRecord") throw error;
    return undefined;
  }
}
