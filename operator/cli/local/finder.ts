/** Finds a cluster for `pika`: in a data directory on this machine, or at the URLs of `--manager`. */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { Promotion } from "../../../node/meta/api/standby-api.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { ClusterDescription, ClusterFinder, FoundCluster, TableLogin } from "../cluster-finder.ts";
import {
  addClusterName,
  addClusterOptions,
  type ClusterFlags,
  clusterName,
  dataDir,
  findManagers,
  type ManagerAccess,
  onlyCluster,
  readClusterName,
} from "../cluster-flags.ts";
import type { LocalLogs } from "../logs/local-logs.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { listLocalFindings } from "./findings.ts";
import { DEFAULT_DATA_DIR, listStoredClusters, StateDirectory } from "./state-directory.ts";

export interface LocalFinderDeps extends StepDeps {
  readonly connectManagers: (access: ManagerAccess) => ManagerClient;
}

export function createLocalFinder(deps: LocalFinderDeps): ClusterFinder {
  return {
    nameHelp: "name of a local cluster; required if several are running",
    addOptions: (command, need) => {
      addClusterName(command, clusterName().description);
      return need === "managers" ? addClusterOptions(command) : command.addOption(dataDir());
    },
    find: async (name, command) => {
      const flags = command.opts<Omit<ClusterFlags, "manager"> & Partial<ClusterFlags>>();
      return new LocalCluster(readClusterName(name, command), { manager: [], ...flags }, deps);
    },
  };
}

class LocalCluster implements FoundCluster {
  readonly #name: string | undefined;
  readonly #flags: ClusterFlags;
  readonly #deps: LocalFinderDeps;
  #logs: LocalLogs | undefined;

  constructor(name: string | undefined, flags: ClusterFlags, deps: LocalFinderDeps) {
    this.#name = name;
    this.#flags = flags;
    this.#deps = deps;
  }

  describe(): ClusterDescription {
    const { manager, dataDir, secretFile, innerTlsDir, caFile } = this.#flags;
    if (manager.length === 0) {
      const name = this.#storedName();
      const flags = [
        ...(dataDir === DEFAULT_DATA_DIR ? [] : ["--data-dir", dataDir]),
        ...(listStoredClusters(dataDir).length > 1 ? ["--cluster", name] : []),
      ];
      return { name, program: "pika", place: "local", flags };
    }
    const given = {
      "--manager": manager.join(","),
      "--secret-file": secretFile,
      "--inner-tls-dir": innerTlsDir,
      "--ca-file": caFile,
    };
    const flags = Object.entries(given).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]));
    return { name: this.#name ?? "cluster", program: "pika", place: manager.join(", "), flags };
  }

  async connectManagers(): Promise<ManagerClient> {
    return this.#deps.connectManagers(findManagers(this.#name, this.#flags));
  }

  async listFindings(): Promise<readonly Finding[]> {
    return this.#isRemote ? [] : await listLocalFindings(this.#state(), this.#deps.clock.wallMs());
  }

  async openTable(login: TableLogin) {
    return (await import("../prompt/local-table.ts")).openLocalTable(this.#state(), login);
  }

  async requestPromotion(table: string, promotion: Promotion): Promise<void> {
    const { putPromotion } = await import("../standby/put-promotion.ts");
    const managers = await this.connectManagers();
    await putPromotion(managers, { table, promotion }, this.#deps).finally(() => managers.close());
  }

  async listLogs() {
    if (this.#isRemote) throw new OperatingError("NotSupported", "the logs of a cluster at --manager cannot be read");
    this.#logs ??= new (await import("../logs/local-logs.ts")).LocalLogs(this.#state(), this.#deps.clock);
    return this.#logs.list();
  }

  async listReportParts() {
    if (this.#isRemote) return [];
    return (await import("../report/local-parts.ts")).listLocalParts(this.#state(), this.#deps.clock);
  }

  get #isRemote(): boolean {
    return this.#flags.manager.length > 0;
  }

  #state(): StateDirectory {
    return new StateDirectory(this.#flags.dataDir, this.#storedName());
  }

  /** Resolves the cluster's name. Stopped clusters count too, because logs and reports also work for them. */
  #storedName(): string {
    const { dataDir } = this.#flags;
    const stored = listStoredClusters(dataDir);
    if (this.#name === undefined) return stored.length === 1 ? (stored[0] as string) : onlyCluster(dataDir);
    if (stored.includes(this.#name)) return this.#name;
    throw new OperatingError("NotRunning", `no local cluster ${this.#name} runs from ${dataDir}`);
  }
}
