/**
 * Preloaded into every process of a cluster.
 * It moves a node into its cgroup before the program loads, so that all of the node's memory is charged to that cgroup.
 * The variable NODE_GROUPS lists the cgroup directories in node order, separated by colons.
 */

import { writeFileSync } from "node:fs";

const [verb, ...flags] = process.argv.slice(2);
if (verb === "node") {
  const index = Number(flags[flags.indexOf("--name") + 1]?.split("-").at(-1));
  writeFileSync(`${process.env.NODE_GROUPS?.split(":")[index]}/cgroup.procs`, `${process.pid}`);
}
