/**
 * The command lines of a local cluster's archiver, restores and replicators, and the files that they read.
 * Credentials are passed in the environment.
 */

import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { hostPort } from "../../../node/base/network/host-port.ts";
import { storeFlagsOf } from "../../api/v1alpha1/archive-location.ts";
import { replicatorFlagsOf } from "../../api/v1alpha1/table/replica-of.ts";
import { restoreCertificateArgs } from "../local/client-certificates.ts";
import type { LocalPlan, LocalTable } from "../local/plan.ts";
import { ARCHIVER_GROUP, managerUrls, WRITER_GROUP } from "../local/processes.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import type { ProcessSpec } from "../local/supervisor.ts";
import type { LocalBackup, LocalRestore, LocalStandby, LocalStore } from "./backup-plan.ts";

export const ARCHIVER = "archiver";
/** The exit codes after which a restore is not restarted: success, and a failure that a retry cannot fix. */
const FINAL_RESTORE_CODES = [0, 2];

export interface BackupProcess extends ProcessSpec {
  /** The CA certificates of the archive's store, as PEM, or "" if there are none. The process reads them from `caFileOf(name)`. */
  readonly ca: string;
}

export function caFileOf(process: string, state: StateDirectory): string {
  return join(state.dataOf(process), "ca.crt");
}

export function restoreProcessOf(table: string): string {
  return `restore-${table}`;
}

export function replicatorProcessOf(table: string): string {
  return `replicator-${table}`;
}

/** Converts flags to `--flag value` arguments. Skips flags whose value is undefined or empty. */
function toArgs(flags: Readonly<Record<string, string | number | undefined>>): string[] {
  return Object.entries(flags).flatMap(([flag, value = ""]) => (value === "" ? [] : [`--${flag}`, `${value}`]));
}

function storeArgs(store: LocalStore, caFile: string): string[] {
  return toArgs(storeFlagsOf(store, store.ca && caFile));
}

export function specifyArchiver(plan: LocalPlan, backup: LocalBackup, state: StateDirectory): BackupProcess {
  const { store, schedule, retentionDays, verifyPeriodHours, httpPort } = backup;
  const flags = {
    managers: managerUrls(plan).join(","),
    "secret-file": state.secretFile,
    host: plan.host,
    "http-port": httpPort,
    schedule,
    "retention-days": retentionDays,
    "verify-period-hours": verifyPeriodHours,
    ...backup.encryptionFlags,
  };
  const args = ["backup", "run", ...storeArgs(store, caFileOf(ARCHIVER, state)), ...toArgs(flags)];
  return { name: ARCHIVER, group: ARCHIVER_GROUP, args, variables: store.variables, ca: store.ca };
}

/**
 * Returns the process spec of a standby's replicator. A cluster can have any number of replicators, so they have no fixed ports.
 * Each replicator picks a free HTTP port and logs it.
 */
export function specifyReplicator(
  plan: LocalPlan,
  target: { readonly name: string; readonly standby: LocalStandby },
  state: StateDirectory,
): BackupProcess {
  const { store, table, clusterID } = target.standby;
  const name = replicatorProcessOf(target.name);
  const place = { tableName: target.name, scratchDirectory: state.dataOf(name) };
  const flags = {
    ...replicatorFlagsOf({ ...store, table, clusterID }, { ...place, caFile: store.ca && caFileOf(name, state) }),
    managers: managerUrls(plan).join(","),
    "secret-file": state.secretFile,
    host: plan.host,
    "http-port": 0,
  };
  return { name, group: WRITER_GROUP, args: ["replicate", ...toArgs(flags)], variables: store.variables, ca: store.ca };
}

export function specifyRestore(
  plan: LocalPlan,
  target: LocalTable & { readonly restore: LocalRestore },
  state: StateDirectory,
): BackupProcess {
  const { store, table, time, clock, expiries, backup, clusterId } = target.restore;
  const name = restoreProcessOf(target.name);
  const isTls = plan.tls?.mode === "required";
  const flags = { table, time, clock, expiries, backup, "cluster-id": clusterId, "scratch-dir": state.dataOf(name) };
  const url = `${isTls ? "rediss" : "redis"}://${target.name}@${hostPort(plan.host, plan.nodes[0]?.clientPort ?? 0)}`;
  return {
    name,
    group: WRITER_GROUP,
    args: [
      "restore",
      "--once",
      ...storeArgs(store, caFileOf(name, state)),
      ...toArgs(flags),
      ...(isTls ? tlsArgs(plan, state) : []),
      ...restoreCertificateArgs(plan.clientCertificates, target.name, state),
      url,
    ],
    variables: { ...store.variables, PIKA_TARGET_PASSWORD: target.password || "any" },
    finalCodes: FINAL_RESTORE_CODES,
    ca: store.ca,
  };
}

/**
 * Returns the TLS flags with which a restore connects to the local cluster.
 * The restore connects to a loopback address, which a certificate from a Secret usually does not list.
 * In that case, the flags tell it to expect the certificate's first DNS name instead.
 */
function tlsArgs({ tls, host }: LocalPlan, state: StateDirectory): string[] {
  const fileOf = (name: string) => join(state.tlsDirectory, name);
  if (tls?.certificate === undefined) return ["--target-ca-file", fileOf("ca.crt")];
  const certificate = new X509Certificate(tls.certificate.cert);
  const ownCa = certificate.checkIssued(certificate) ? fileOf("tls.crt") : undefined;
  const name = /(?:^|, )DNS:([\w.*-]+)/.exec(certificate.subjectAltName ?? "")?.[1]?.replace("*", "pika");
  return toArgs({
    "target-ca-file": tls.certificate.ca === "" ? ownCa : fileOf("ca.crt"),
    "target-tls-server-name": certificate.checkIP(host) === undefined ? name : undefined,
  });
}
