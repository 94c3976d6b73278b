/**
 * Stores the latest topology in the data directory (`topology.json`, docs/formats/metadata.md).
 * With that file, a node can start and serve while all managers are down, unless its feature level is too low.
 * The file is replaced atomically, in preallocated space. Even with a full disk, the node must be able to store a topology that
 * revokes a peer's lease or hands over the node's own slots.
 */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { replaceReservedFile } from "../base/files/reserved-file.ts";
import type { ClusterId } from "../meta/ids.ts";
import { decodeTopology, encodeTopology } from "../meta/topology/codec.ts";
import type { Topology } from "../meta/topology/topology.ts";

const FILE_NAME = "topology.json";

/**
 * The persisted topology; undefined where there is none.
 * @throws OperatingError `BadTopologyFile` when it cannot be read or understood, or is of another cluster.
 */
export async function readTopologyFile(
  directory: string,
  clusterId: ClusterId | undefined,
): Promise<Topology | undefined> {
  const path = join(directory, FILE_NAME);
  let data: unknown;
  try {
    data = JSON.parse(await readFile(path, "utf8"));
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw badFile(path, messageOf(error), error);
  }
  const decoded = decodeTopology(data);
  if (!decoded.ok) throw badFile(path, `${decoded.path}: ${decoded.message}`);
  if (clusterId !== undefined && decoded.value.clusterId !== clusterId) {
    throw badFile(
      path,
      `it belongs to cluster ${decoded.value.clusterId}, but the data directory belongs to ${clusterId}`,
    );
  }
  return decoded.value;
}

function badFile(path: string, problem: string, cause?: unknown): OperatingError {
  const text = `${path} cannot be used: ${problem}; remove it, and the node waits for a manager instead`;
  return new OperatingError("BadTopologyFile", text, { data: { path }, cause });
}

/** Replaces the file. Calls must not overlap. */
export async function writeTopologyFile(directory: string, topology: Topology): Promise<void> {
  await replaceReservedFile(join(directory, FILE_NAME), JSON.stringify(encodeTopology(topology)));
}
