/** Finds a local cluster's archive settings in its last applied manifests. This also works while the cluster is stopped. */

import { existsSync, readdirSync } from "node:fs";
import { OperatingError } from "../../../node/base/errors.ts";
import { formatProblem, readManifest } from "../../api/v1alpha1/manifest.ts";
import { readFiles } from "../local/manifest-files.ts";
import { findLocalClusterId } from "../local/members.ts";
import { StateDirectory } from "../local/state-directory.ts";
import { type LocalStore, planBackup } from "./backup-plan.ts";
import { ARCHIVER, caFileOf } from "./backup-processes.ts";

/** The cluster that writes the archive. */
interface LocalOwner {
  readonly name: string;
  /** The cluster id. Undefined if no node has run yet. */
  readonly id: string | undefined;
  readonly state: StateDirectory;
  readonly heldNames: readonly string[];
}

const GIVE_URL = "name the archive with --url";

/**
 * Returns the archive settings of the local cluster named `cluster`, or by default of the only cluster in `dataDir`.
 * @throws OperatingError `MissingOption` if there is no such archive, or `WhichCluster` if there are several clusters.
 */
export function findLocalArchive(
  dataDir: string,
  cluster: string | undefined,
): LocalStore & { readonly caFile: string; readonly cluster: LocalOwner } {
  const known = (existsSync(dataDir) ? readdirSync(dataDir) : []).filter((name) =>
    existsSync(new StateDirectory(dataDir, name).manifestFile),
  );
  const [name, ...others] = known.filter((one) => one === (cluster ?? one));
  if (name === undefined)
    throw new OperatingError(
      "MissingOption",
      `there is no local cluster ${cluster ? `${cluster} ` : ""}in ${dataDir}: ${GIVE_URL}`,
    );
  if (others.length > 0)
    throw new OperatingError(
      "WhichCluster",
      `there are several clusters in ${dataDir}: choose one of ${known.join(", ")} with --cluster, or ${GIVE_URL}`,
    );
  const state = new StateDirectory(dataDir, name);
  const manifest = readManifest(readFiles([state.manifestFile]));
  const planned = manifest.clusters[0] && planBackup(manifest.clusters[0], manifest, 0);
  const problems = [...manifest.problems, ...(planned?.problems ?? [])];
  if (problems.length > 0) throw new OperatingError("InvalidManifest", problems.map(formatProblem).join("\n"));
  const store = planned?.backup?.store;
  if (store === undefined)
    throw new OperatingError("MissingOption", `the local cluster ${name} has no spec.backup: ${GIVE_URL}`);
  const heldNames = manifest.backups.map(({ object }) => object.metadata.name);
  const owner = { name, id: findLocalClusterId(state.path), state, heldNames };
  return { ...store, caFile: store.ca && caFileOf(ARCHIVER, state), cluster: owner };
}
