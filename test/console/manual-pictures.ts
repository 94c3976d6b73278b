/**
 * `make bench PART=screenshots` takes the manual's four pictures of the console, and writes them to docs/images, or to OUT.
 * Three real nodes with a memory limit of 384 MiB each hold about 2.9 GiB in five tables, and serve 2,500 commands a second.
 * The pictures show measured latencies, so run the script on a quiet machine. SCALE=0.1 makes a trial with a tenth of the keys.
 */

import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { constants, hostname, setPriority } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import type { Overview } from "../../console/api/views.ts";
import { ROOT } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";
import { launchBrowser } from "./browser.ts";
import { ConsoleGround, cardOf, nodeRowOf } from "./console-ground.ts";
import { ManualLoad, SHOP_TABLES } from "./manual-load.ts";
import { settle, visit, waitForCharts } from "./pictures.ts";

const OUT = process.env.OUT ?? join(ROOT, "docs/images");
const SCALE = Number(process.env.SCALE ?? 1);
const NODES = 3;
const WIDTH = 1280;
/** The column "Thread" covers the last minute. After this many seconds it no longer includes the filling of the tables. */
const CHART_SAMPLES = 60;
const TIMEOUT_MS = 300_000;

function report(text: string): void {
  process.stdout.write(`${Math.round(process.uptime())} s: ${text}\n`);
}

async function runVerb(ground: ConsoleGround, ...args: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await ground.cluster.pika(...args);
  assert.equal(code, 0, stdout + stderr);
}

/**
 * Takes a picture from the top of the open view to the end of a card.
 * @throws if the view shows a path or the name of this machine.
 */
async function shoot(page: Page, name: string, options: { lastCard: string; isDark?: boolean }): Promise<void> {
  await settle(page, { width: WIDTH, colorScheme: options.isDark ? "dark" : "light" });
  const words = (await page.locator("body").innerText()).split(/\s+/);
  const isPrivate = (word: string) => word === hostname() || /(^|\W)\/[\w.-]+\//.test(word.replace(/^https?:\/\//, ""));
  assert.deepEqual(words.filter(isPrivate), [], `the view "${name}" shows a path or the name of this machine`);
  const { y = 0, height = 0 } = (await cardOf(page, options.lastCard).boundingBox()) ?? {};
  const path = join(OUT, `console-${name}.png`);
  const clip = { x: 0, y: 0, width: WIDTH, height: y + height + 15 };
  await page.screenshot({ path, clip, fullPage: true, animations: "disabled" });
  report(`wrote ${path}`);
}

async function waitForHealth(page: Page): Promise<void> {
  await page.waitForResponse(
    async (response) =>
      response.url().endsWith("/api/overview") && ((await response.json()) as Overview).health.level === "ok",
  );
}

async function shootHealthyCluster(page: Page): Promise<void> {
  await waitForCharts(page, CHART_SAMPLES);
  await waitForHealth(page);
  await shoot(page, "overview", { lastCard: "Tables" });
  await visit(page, "#/nodes/shop-nodes-1", "Resources");
  await shoot(page, "node", { lastCard: "Slots" });
  await visit(page, "#/tables/orders", "Slots");
  await cardOf(page, "Hottest keys").getByText("order:").first().waitFor();
  await shoot(page, "table", { lastCard: "Largest keys", isDark: true });
}

/** Moves a slot, kills a node and lets it restart, and then takes a picture of these events. */
async function shootEvents(page: Page, ground: ConsoleGround): Promise<void> {
  const [holders = []] = await ground.cluster.holdersOf("carts");
  const target = [0, 1, 2].find((node) => !holders.includes(node));
  // The managers refuse a move while a node is late, which happens on a busy machine.
  const move = () => runVerb(ground, "move", "carts/0", "--to", `shop-nodes-${target}`, "--wait").then(() => true);
  await waitFor(move, { timeoutMs: TIMEOUT_MS, what: "a move" });
  await visit(page, "#/", "Nodes");
  ground.kill("node-2");
  await nodeRowOf(page, "shop-nodes-2", /Down/).waitFor();
  await visit(page, "#/events", "Time line");
  await page.getByText("followers took over").first().waitFor();
  ground.revive();
  await page.getByText("shop-nodes-2 is up again").first().waitFor();
  await shoot(page, "events", { lastCard: "Time line" });
}

mkdirSync(OUT, { recursive: true });
const ground = await ConsoleGround.start({
  nodes: NODES,
  nodeConfig: { memoryBytes: "384Mi" },
  archived: ["orders", "carts", "stock"],
  // Automatic rebalancing would undo the move that the time line shows.
  spec: { placement: { rebalance: "Manual" } },
  tables: Object.fromEntries(Object.entries(SHOP_TABLES).map(([name, { spec }]) => [name, spec])),
});
const ending = new AbortController();
try {
  report("filling the tables");
  const load = new ManualLoad(ground, { nodeCount: NODES, scale: SCALE });
  await load.fill();
  report("starting the traffic, and creating a backup");
  void load.run(ending.signal);
  await ground.connect("orders").call("ACL", "SETUSER", "orders_reports", "on", ">example", "+@read", "~order:*");
  await runVerb(ground, "backup", "create", "before-sale");
  await ground.cluster.ready(TIMEOUT_MS);
  report("waiting for the charts");
  // The browser inherits this priority, so drawing the page does not delay the nodes.
  setPriority(constants.priority.PRIORITY_LOW);
  // The charts begin when the first tab opens, so they show the traffic and not the filling.
  await using browser = await launchBrowser();
  // A small window takes little CPU from the nodes while the charts fill.
  const page = await browser.newPage({ viewport: { width: WIDTH, height: 100 } });
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.goto(await ground.nextLink());
  await visit(page, "#/?sort=ops", "Nodes");
  await shootHealthyCluster(page);
  await shootEvents(page, ground);
} finally {
  ending.abort();
  await ground.stop();
}
