/**
 * Defines the subcommands that talk only to a cluster's managers, such as `status`, `failover` and `drain`.
 * `pika` and `kubectl pika` share them.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { DEFAULT_RANGES, MAX_RANGES, MEASURES, type Measure, MIN_RANGES } from "../../node/meta/api/ranges-api.ts";
import type { ManagerClient } from "../manager/api/client.ts";
import type { ClusterFinder, FoundCluster, Stdio } from "./cluster-finder.ts";
import type { Output } from "./output.ts";
import { addPromote } from "./standby/promote-verb.ts";
import { CHECK_CODES, CHECK_HELP, type CheckCode } from "./status/check.ts";
import { formatFinding } from "./status/findings-text.ts";
import { runStatus } from "./status/status.ts";
import { runAcceptArchiveLoss, runAcceptLoss } from "./steps/accept-loss.ts";
import type { StepDeps } from "./steps/at-epoch.ts";
import { runFailover, runHandOver } from "./steps/leader-steps.ts";
import { runCancel, runMove, runRebalance } from "./steps/move-steps.ts";
import { runDrain, runRetire } from "./steps/node-steps.ts";
import { addVerb, type VerbGroup } from "./verb-groups.ts";

export interface ClusterVerbDeps extends StepDeps {
  readonly setExitCode: (code: number) => void;
}

/** A subcommand of `pika`. `connect` returns a manager client for the cluster that the subcommand's flags select. */
interface Verb {
  readonly command: Command;
  readonly connect: () => Promise<ManagerClient>;
}

type AddVerb = (name: string, group: VerbGroup, description: string) => Verb;

export const outputFormat = (help = "output format"): Option =>
  new Option("-o, --output <format>", help).choices(["text", "json"]).default("text");
const wait = () => new Option("--wait", "wait until the replicas have moved").default(false);

export function addClusterVerbs(
  program: Command,
  finder: ClusterFinder,
  deps: ClusterVerbDeps & { readonly stdio: Stdio },
): void {
  addStatus(program, finder, deps);
  const commands: Command[] = [];
  const add: AddVerb = (name, group, description) => {
    const command = addVerb(program, name, group).description(description).option("--cluster <name>", finder.nameHelp);
    commands.push(command);
    const connect = async () => (await finder.find(command.getOptionValue("cluster"), command)).connectManagers();
    return { command, connect };
  };
  const verbs = [addFailover, addHandOver, addRebalance, addMove, addCancel, addDrain, addRetire, addAcceptLoss];
  for (const addOne of [...verbs, addVerify, addRanges]) addOne(add, deps);
  for (const command of commands) finder.addOptions(command, "managers");
  addPromote(program, finder, deps);
}

function addStatus(program: Command, finder: ClusterFinder, deps: ClusterVerbDeps): void {
  const command = addVerb(program, "status", "inspect")
    .description("show problems with their remedies, then nodes, tables and slots")
    .argument("[cluster]", finder.nameHelp)
    .option("--table <name>", "show this table in detail: its load, lag, slow commands, and hottest and largest keys")
    .option("--check", "exit with 1 if slots are not served; with --table, only slots of that table count")
    .addHelpText("after", CHECK_HELP);
  finder
    .addOptions(command, "managers")
    .addOption(outputFormat())
    .action(async (name: string | undefined, flags: StatusFlags) => {
      // Set the exit code first, so that any error below exits with "unknown".
      if (flags.check) deps.setExitCode(CHECK_CODES.unknown);
      const code = await showStatus(await finder.find(name, command), flags, deps.output);
      if (flags.check) deps.setExitCode(code);
    });
}

interface StatusFlags {
  readonly output: string;
  readonly table?: string;
  readonly check?: boolean;
}

async function showStatus(cluster: FoundCluster, flags: StatusFlags, output: Output): Promise<CheckCode> {
  try {
    const managers = await cluster.connectManagers();
    const options = { isJson: flags.output === "json", target: cluster.describe() };
    if (flags.table === undefined)
      return await runStatus(managers, { ...options, processFindings: await cluster.listFindings() }, output);
    const { runTableStatus } = await import("./status/table-status.ts");
    return await runTableStatus(managers, { ...options, table: flags.table }, output);
  } catch (error) {
    throw await explainOutage(error, cluster);
  }
}

/**
 * Adds a diagnosis to an error that says that the managers are unavailable. Other errors are returned unchanged.
 * The diagnosis lists what is wrong with the cluster's processes or pods,
 * which is all that `pika status` can find out without a manager.
 */
async function explainOutage(error: unknown, cluster: FoundCluster): Promise<unknown> {
  const code = codeOf(error) ?? "";
  if (!["ManagerUnavailable", "NoLeader", "StoreUnavailable"].includes(code)) return error;
  const lines = (await cluster.listFindings()).flatMap((finding) => formatFinding(finding, cluster.describe()));
  return new OperatingError(code, [messageOf(error), ...lines].join("\n"), { cause: error });
}

function readSlot(text: string, allowed: string) {
  const [, table, slot] = /^([^/]+)\/(\d{1,5})$/.exec(text) ?? [];
  if (table === undefined) throw new InvalidArgumentError(`${allowed} is allowed.`);
  return { table, slot: Number(slot) };
}

function parseTarget(text: string) {
  return /^[^/]+$/.test(text) ? { node: text } : readSlot(text, "a node, or a slot such as orders/3,");
}

function addFailover(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "failover",
    "recover",
    "promote followers for one slot, or for all slots that a node leads; a reachable leader hands over",
  );
  command
    .argument("<target>", "TABLE/SLOT, or the name or id of a node", parseTarget)
    .option("--to <node>", "promote only followers on this node")
    .option(
      "--accept-data-loss",
      "allow promoting a follower that lacks acknowledged writes, or replacing the lost majority of a consistent table; you confirm that the unreachable nodes have stopped",
    )
    .action(async (target: ReturnType<typeof parseTarget>, flags: { to?: string; acceptDataLoss?: boolean }) =>
      runFailover(await connect(), { target, to: flags.to, acceptsDataLoss: flags.acceptDataLoss ?? false }, deps),
    );
}

function addHandOver(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "handover",
    "operate",
    "evict all leaders from a node without losing writes; it gets no new ones until it restarts",
  );
  command
    .argument("<node>", "name or id")
    .option("--undo", "let the node lead its share of slots again")
    .action(async (node: string, flags: { undo?: boolean }) =>
      runHandOver(await connect(), { node, isUndone: flags.undo ?? false }, deps),
    );
}

function addRebalance(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "rebalance",
    "operate",
    "move replicas until the nodes are even; also retries cancelled and failed moves",
  );
  command
    .option("--dry-run", "list the running and the planned moves, and change nothing")
    .addOption(wait())
    .addOption(outputFormat("output format; json prints only the plan and does not wait"))
    .action(async (flags: { dryRun?: boolean; output: string; wait: boolean }) => {
      const options = { isDryRun: flags.dryRun ?? false, isJson: flags.output === "json", waits: flags.wait };
      await runRebalance(await connect(), options, deps);
    });
}

function addMove(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "move",
    "operate",
    "move one replica of a slot to another node; a Together table moves as a whole",
  );
  command
    .argument("<slot>", "TABLE/SLOT", (text) => readSlot(text, "a slot such as orders/3"))
    .requiredOption("--to <node>", "name or id of the target node")
    .option("--from <node>", "name or id of the source node (default: the slot's leader)")
    .addOption(wait())
    .action(async (slot: ReturnType<typeof readSlot>, flags: { to: string; from?: string; wait: boolean }) =>
      runMove(await connect(), { ...slot, from: flags.from, to: flags.to, waits: flags.wait }, deps),
    );
}

function addCancel(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "cancel",
    "operate",
    "roll back the running moves, and start no new ones until `pika rebalance`",
  );
  command.action(async () => runCancel(await connect(), deps));
}

function addDrain(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add("drain", "operate", "move all replicas off a node, and give it no new ones");
  command
    .argument("<node>", "name or id")
    .option("--cancel", "cancel the drain")
    .addOption(wait())
    .action(async (node: string, flags: { cancel?: boolean; wait: boolean }) =>
      runDrain(await connect(), { node, isCancelled: flags.cancel ?? false, waits: flags.wait }, deps),
    );
}

function addRetire(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "retire",
    "operate",
    "permanently remove a drained and stopped node; waits for its last replicas to move",
  );
  command
    .argument("<node>", "name or id")
    .option(
      "--force",
      "remove a permanently lost node; all of its slots must be in sync on other nodes, unless the status says VolumeMissing",
    )
    .action(async (node: string, flags: { force?: boolean }) =>
      runRetire(await connect(), { node, isForced: flags.force ?? false }, deps),
    );
}

function addAcceptLoss(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "accept-loss",
    "recover",
    "recreate a table's lost slots as empty slots, and replace the majorities that no node can bring back",
  );
  command
    .argument("[table]")
    .option("--archive", "instead accept that the archive has lost its earlier history; changes no table")
    .action(async (table: string | undefined, flags: { archive?: true }) => {
      if ((table === undefined) === (flags.archive === undefined))
        command.error("error: give either a table or --archive");
      const source = await connect();
      await (table === undefined
        ? runAcceptArchiveLoss(source, deps.output)
        : runAcceptLoss(source, table, deps.output));
    });
}

function parseSlotNumber(text: string): number {
  if (!/^\d{1,5}$/.test(text)) throw new InvalidArgumentError("a slot number such as 3 is allowed.");
  return Number(text);
}

function addVerify(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "verify",
    "inspect",
    "compare the replicas of each slot of a table; exits with 1 unless all were compared and are equal",
  );
  command
    .argument("<table>")
    .option("--slot <number>", "compare only this slot", parseSlotNumber)
    .addOption(outputFormat())
    .action(async (table: string, flags: { slot?: number; output: string }) => {
      const { runVerify } = await import("./verify/verify.ts");
      const options = { table, slot: flags.slot, isJson: flags.output === "json" };
      if (!(await runVerify(await connect(), options, deps))) deps.setExitCode(1);
    });
}

function parseRangeCount(text: string): number {
  if (/^\d+$/.test(text) && Number(text) >= MIN_RANGES && Number(text) <= MAX_RANGES) return Number(text);
  throw new InvalidArgumentError(`a number from ${MIN_RANGES} to ${MAX_RANGES} is allowed.`);
}

function addRanges(add: AddVerb, deps: ClusterVerbDeps): void {
  const { command, connect } = add(
    "ranges",
    "inspect",
    "list a table's ranges, and propose even split keys from its data",
  );
  const countHelp = `how many ranges to propose (default: as many as the table has, or ${DEFAULT_RANGES} for a hash table)`;
  command
    .argument("<table>")
    .option("--count <number>", countHelp, parseRangeCount)
    .addOption(new Option("--by <measure>", "what the proposal evens out").choices(MEASURES).default("bytes"))
    .addOption(outputFormat("output format; yaml prints only the proposal").choices(["text", "json", "yaml"]))
    .action(async (table: string, flags: { count?: number; by: Measure; output: "text" | "json" | "yaml" }) => {
      const { runRanges } = await import("./ranges/run-ranges.ts");
      await runRanges(await connect(), { table, count: flags.count, by: flags.by, format: flags.output }, deps);
    });
}
