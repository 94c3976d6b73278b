/**
 * The interface through which a verb finds its cluster. It lets `pika` and `kubectl pika` share verbs.
 * `pika` looks on this machine or at the `--manager` URLs. `kubectl pika` asks Kubernetes.
 */

import type { Readable, Writable } from "node:stream";
import type { Command } from "commander";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { Promotion } from "../../node/meta/api/standby-api.ts";
import type { ManagerClient } from "../manager/api/client.ts";
import type { Address, Side } from "../redis/address.ts";
import type { LogSource } from "./logs/log-source.ts";
import type { ReportPart } from "./report/report-part.ts";

/** The standard streams, for verbs that pass bytes through or read the keyboard. `process` satisfies this interface. */
export interface Stdio {
  readonly stdin: Readable & { readonly isTTY?: boolean };
  readonly stdout: Writable & { readonly isTTY?: boolean };
  readonly stderr: Writable;
}

/** The table to log in to, and the identity to use. */
export interface TableLogin {
  readonly side: Side;
  /** Defaults to the table `default`, or to the cluster's only table. */
  readonly table?: string | undefined;
  /** The declared user to log in as, by its name in `spec.users`. If absent, the table's own login is used. */
  readonly user?: string | undefined;
  readonly isAdmin?: boolean | undefined;
  /** The files of a client certificate and its key. Either both are set, or neither. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

export interface TableAccess {
  readonly table: string;
  readonly address: Address;
}

/** How to refer to a cluster in messages and suggested commands. */
export interface ClusterDescription {
  readonly name: string;
  readonly program: "pika" | "kubectl pika";
  readonly place: string;
  /** The command-line arguments that select this cluster. They contain no secret. */
  readonly flags: readonly string[];
  readonly namespace?: string;
  /** Finds the PikaTable resource that declares the table with this name. */
  readonly findResource?: (table: string) => Promise<{ name: string; namespace: string } | undefined>;
}

/** Access to one cluster. On failure, each method throws an OperatingError that says what is missing. */
export interface FoundCluster {
  describe(): ClusterDescription;
  connectManagers(): Promise<ManagerClient>;
  /** Findings about the cluster's processes that the managers cannot see. */
  listFindings(): Promise<readonly Finding[]>;
  openTable(login: TableLogin): Promise<TableAccess>;
  /** Requests the promotion of a standby, replacing any earlier request. It does not wait for the promotion to finish. */
  requestPromotion(table: string, promotion: Promotion): Promise<void>;
  /** Lists the current logs. Repeated calls return the same object for the same log. */
  listLogs(): Promise<readonly LogSource[]>;
  /**
   * Lists the files of `pika report` that depend on where the cluster runs, such as manifests and metrics.
   * The caller adds the managers' state and the logs.
   */
  listReportParts(): Promise<readonly ReportPart[]>;
}

export interface ClusterFinder {
  /** Help for the argument or option that names the cluster. */
  readonly nameHelp: string;
  /**
   * Adds the options that select a cluster, for `find` to read.
   * @param need "managers" if the verb talks only to the managers; "processes" if it also needs the cluster's other processes.
   */
  addOptions(command: Command, need: "managers" | "processes"): Command;
  /** Finds the cluster that `name` and the command-line options select. `command` is the running verb, which has those options. */
  find(name: string | undefined, command: Command): Promise<FoundCluster>;
}
