/**
 * The sample standby of a release, which follows the table `orders` in the sample archive. It was stopped at the backup `first`,
 * so it has yet to apply the rest of the archive. A standby's `url` is immutable, so it reaches the archive through a symlink
 * with a fixed path.
 */

import { closeSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tryLock } from "../support/file-lock.ts";
import { waitFor } from "../support/wait-for.ts";

const SOURCE_LINK = "/tmp/pika-release-standby-source";
const LOCK_FILE = `${SOURCE_LINK}.lock`;

export const STANDBY_CLUSTER = "spare";

/** A new standby needs `access` from feature level 8 on, and older programs refuse that field. */
export const standbyManifest = (access?: "Open") => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: ${STANDBY_CLUSTER}}
spec: {nodes: {replicas: 1}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: ${STANDBY_CLUSTER}}, replicas: 1, ${access ? `access: ${access}, ` : ""}replicaOf: {url: "file://${SOURCE_LINK}", table: orders}}
`;

/** Points the standby's symlink at the archive, and returns a function that removes it. Waits while another run uses the link. */
export async function linkSource(archiveDirectory: string): Promise<() => void> {
  writeFileSync(LOCK_FILE, "");
  const lock = await waitFor(() => tryLock(LOCK_FILE), { timeoutMs: 90_000, what: `the lock ${LOCK_FILE}` });
  const unlink = () => rmSync(SOURCE_LINK, { force: true });
  unlink();
  symlinkSync(archiveDirectory, SOURCE_LINK);
  return () => {
    unlink();
    closeSync(lock);
  };
}
