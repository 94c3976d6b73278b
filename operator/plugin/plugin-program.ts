/** The command line of `kubectl pika`: the verbs of `pika` that make sense on Kubernetes, and those that exist only there. */

import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../node/base/text/typed-time.ts";
import { parseBackupName } from "../cli/backup/archive-flags.ts";
import { collect } from "../cli/cluster-flags.ts";
import { addClusterVerbs, outputFormat } from "../cli/cluster-verbs.ts";
import { addCompare, type CompareVerbDeps } from "../cli/compare-verb.ts";
import { addCompletion } from "../cli/completion/completion-verb.ts";
import { addExport, type ExportVerbDeps } from "../cli/export-verb.ts";
import { addImport, type ImportVerbDeps, type TableEnd } from "../cli/import-verb.ts";
import { addCertificateOptions, addInspectionVerbs, type InspectionDeps, roleOption } from "../cli/inspection-verbs.ts";
import { pointToHelp } from "../cli/program.ts";
import { addVerb, groupHelp } from "../cli/verb-groups.ts";
import { addChangesInArchiver } from "./archive-changes.ts";
import { addHistoryInArchiver } from "./backup-history.ts";
import { createBackup } from "./create-backup.ts";
import { deleteBackup } from "./delete-backup.ts";
import type { KubernetesFinder } from "./kubernetes-finder.ts";
import { runInArchiver, runLostWrites } from "./pod-verbs.ts";
import { runRestart } from "./restart.ts";
import { addRestoreInJob } from "./restore-command.ts";

export type PluginDeps = InspectionDeps & ImportVerbDeps & ExportVerbDeps & CompareVerbDeps;

export const PLUGIN_NAME = "kubectl pika";

const HOUR_MS = 3_600_000;

const MORE_HELP = `
With --data-dir, --manager, --url or a URL instead of a table, a command runs as in pika, without Kubernetes.
So do the commands that only pika has, such as up.`;

export function createPluginProgram(finder: KubernetesFinder, deps: PluginDeps): Command {
  const program = new Command(PLUGIN_NAME)
    .description("Inspect and operate Pika clusters on Kubernetes")
    .addHelpText("before", `To start, run \`${PLUGIN_NAME} status -n NAMESPACE\`.\n`)
    .version(deps.version)
    .option("-n, --namespace <namespace>", "namespace of the PikaCluster (default: that of the context)")
    .option("--context <context>", "kubeconfig context to use")
    .option("--kubeconfig <file>", "kubeconfig file to use")
    .option("--as <user>", "user or service account to impersonate, as in kubectl")
    .option("--as-group <group>", "group to impersonate; can be repeated", addGroup)
    .option("--as-uid <uid>", "UID to impersonate")
    .configureHelp({ showGlobalOptions: true })
    .showHelpAfterError(`(${PLUGIN_NAME} --help lists the commands)`)
    .addHelpText("after", MORE_HELP)
    .exitOverride();
  addClusterVerbs(program, finder, deps);
  addInspectionVerbs(program, finder, deps);
  addRestart(program, finder, deps);
  addLostWrites(program, finder, deps);
  addBackup(program, finder, deps);
  addRestoreInJob(program, finder, deps);
  addImport(program, deps, createTableEnd(finder));
  addExport(program, deps, createTableEnd(finder));
  addCompare(program, deps, createTableEnd(finder));
  addChangesInArchiver(program, finder, deps);
  addCompletion(program, deps);
  groupHelp(program);
  pointToHelp(program, PLUGIN_NAME);
  return program;
}

/**
 * Appends one value of the repeatable flag `--as-group`.
 * The value is not split at commas, because an LDAP group name can contain them.
 */
function addGroup(group: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, group];
}

function timeoutOption(): Option {
  return new Option("--timeout <duration>", "how long to wait").default(HOUR_MS, "1h").argParser((text) => {
    const durationMs = parseDuration(text);
    if (durationMs === undefined) throw new InvalidArgumentError("expected a duration such as 90s, 5m or 2h.");
    return durationMs;
  });
}

function addRestart(program: Command, finder: KubernetesFinder, deps: PluginDeps): void {
  const command = addVerb(program, "restart", "operate")
    .description("restart the pods one at a time, so that clients keep working")
    .argument("[cluster]", finder.nameHelp)
    .addOption(roleOption(["node", "manager", "etcd"], "only pods of this role; can be repeated"))
    .option("--no-wait", "return when the restart is requested")
    .addOption(timeoutOption())
    .addHelpText("after", "\nThe operator carries the restart out, so it goes on after Ctrl-C or the timeout.");
  finder
    .addOptions(command)
    .action(async (name: string | undefined, flags: { role?: string[]; wait: boolean; timeout: number }) => {
      const { link } = await finder.find(name, command);
      await runRestart(link, { roles: flags.role ?? [], waits: flags.wait, timeoutMs: flags.timeout }, deps);
    });
}

function addLostWrites(program: Command, finder: KubernetesFinder, deps: PluginDeps): void {
  const command = addVerb(program, "lost-writes", "recover")
    .description("print writes that a former leader accepted and never replicated")
    .argument("[node...]", "only the volumes of these pods")
    .addOption(outputFormat("output format; json prints one object per line, with arguments in full"));
  finder.addOptions(command).action(async (nodes: string[], flags: { output: string }) => {
    const { link } = await finder.find(undefined, command);
    if (!(await runLostWrites(link, { nodes, isJson: flags.output === "json" }, deps.stdio))) deps.setExitCode(1);
  });
}

function addBackup(program: Command, finder: KubernetesFinder, deps: PluginDeps): void {
  const group = addVerb(program, "backup", "data").description("create, list, verify and delete backups");
  const create = group
    .command("create")
    .description("create a PikaBackup, which names the present moment in the archive and keeps it")
    .argument("<name>", "lower-case letters, digits, '.' and '-'", parseBackupName)
    .option("--table <name>", "a table of the backup; can be repeated (default: all archived tables)", collect)
    .option("--wait", "wait until the backup can be restored", false)
    .addOption(timeoutOption());
  finder
    .addOptions(create)
    .action(async (name: string, flags: { table?: string[]; wait: boolean; timeout: number }) => {
      const { link } = await finder.find(undefined, create);
      await createBackup(link, { name, tables: flags.table ?? [], waits: flags.wait, timeoutMs: flags.timeout }, deps);
    });
  const remove = group
    .command("delete")
    .description("delete a named backup with its PikaBackup, and free its name")
    .argument("<name>", "name of the backup", parseBackupName)
    .addOption(timeoutOption());
  finder.addOptions(remove).action(async (name: string, flags: { timeout: number }) => {
    deps.setExitCode(
      await deleteBackup(await finder.find(undefined, remove), { name, timeoutMs: flags.timeout }, deps),
    );
  });
  const queries = {
    list: "show the tables, restorable windows and named backups in the cluster's archive",
    verify: "read the cluster's archive and check it; exits with 1 if an object is missing or damaged",
  };
  for (const [verb, description] of Object.entries(queries)) {
    const command = group
      .command(verb)
      .description(description)
      .option("--table <name>", "only this table")
      .option("--cluster-id <id>", "id of the archived cluster, if the archive has several")
      .addOption(outputFormat())
      .addHelpText("after", "\nIt runs in the archiver's pod, so the archive's credentials stay there.");
    finder.addOptions(command).action(async (flags: { table?: string; clusterId?: string; output: string }) => {
      const given = Object.entries({ table: flags.table, "cluster-id": flags.clusterId, output: flags.output });
      const words = given.flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]));
      const { link } = await finder.find(undefined, command);
      deps.setExitCode(await runInArchiver(link, ["backup", verb, ...words], deps));
    });
  }
  addHistoryInArchiver(group, finder, deps);
}

function createTableEnd(finder: KubernetesFinder): TableEnd {
  // Look up the cluster only once, even if the verb opens two tables, as `compare` can.
  // The finder closes only the last cluster that it returned, so a second lookup would leak the connections of the first.
  let cluster: ReturnType<KubernetesFinder["find"]> | undefined;
  return {
    help: "a table of the cluster, or TABLE/N for its database N",
    addOptions: (command) => {
      command.option("--admin", "log in as the cluster's administrator, instead of with the table's password");
      finder.addOptions(addCertificateOptions(command));
    },
    open: async (side, text, command) => {
      const [, table, database] = /^([^/]+)(?:\/(\d{1,9}))?$/.exec(text) ?? [];
      // The error does not echo the argument, which may be a URL with a password.
      if (table === undefined)
        command.error("error: expected a table, such as orders or orders/1; a URL needs no -n or --context");
      const { certFile, keyFile, admin } = command.opts<{ certFile?: string; keyFile?: string; admin?: true }>();
      cluster ??= finder.find(undefined, command);
      const opened = await (await cluster).openTable({ side, table, certFile, keyFile, isAdmin: admin });
      // An administrator's connection starts in the table `default`.
      const address = admin ? { ...opened.address, table } : opened.address;
      if (database === undefined) return address;
      return { ...address, database: Number(database), label: `${address.label}/${database}` };
    },
  };
}
