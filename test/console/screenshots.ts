/**
 * `node test/console/screenshots.ts` takes pictures of every view of the console, for a review of its design.
 * Each view is taken in light, dark and narrow variants, and is written to dist/screenshots, or to OUT.
 * The arguments choose among two real clusters under load. The cluster `one` has a single table.
 * The cluster `many` has 200 tables, one of them with 16,384 slots, and goes through a backup, a move and a failover.
 * The pictures in the manual come from manual-pictures.ts instead.
 */

import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { ROOT } from "../support/processes/program.ts";
import { launchBrowser } from "./browser.ts";
import { ConsoleGround, cardOf, type Layout, nodeRowOf } from "./console-ground.ts";
import { settle, visit, waitForCharts } from "./pictures.ts";
import { fillOrders, sendTraffic } from "./shop-load.ts";

const OUT = process.env.OUT ?? join(ROOT, "dist/screenshots");
const CHART_SAMPLES = 50;
const VARIANTS = [
  { suffix: "light", colorScheme: "light", width: 1280 },
  { suffix: "dark", colorScheme: "dark", width: 1280 },
  { suffix: "narrow", colorScheme: "light", width: 390 },
] as const;

const NAMED = {
  orders: { slots: 16_384, quota: { maxBytes: "256Mi", maxOpsPerSecond: 20_000 } },
  carts: { slots: 16, quota: { maxBytes: "64Ki", evictionPolicy: "allkeys-lru" } },
  inventory: { slots: 8 },
  ledger: { slots: 4, consistency: "Consistent" },
  media: { slots: 1 },
  sessions: { slots: 16 },
};
const TENANTS = Array.from({ length: 200 - Object.keys(NAMED).length }, (_, index) => [
  `tenant-${index + 1}`,
  { slots: 1 },
]);

/** Takes a picture of the page in each variant. With `fullPage`, the picture includes the part below the window. */
async function shoot(page: Page, name: string, fullPage = true): Promise<void> {
  for (const variant of VARIANTS.toReversed()) {
    await settle(page, variant);
    await page.screenshot({ path: join(OUT, `${name}-${variant.suffix}.png`), fullPage, animations: "disabled" });
  }
  process.stdout.write(`${join(OUT, name)}-*.png\n`);
}

async function shootDialog(page: Page, button: string, name: string): Promise<void> {
  await page.getByRole("button", { name: button, exact: true }).first().click();
  await page.getByRole("button", { name: /^Copy/ }).first().waitFor();
  await shoot(page, name, false);
  await page.keyboard.press("Escape");
}

async function tourOne(page: Page, ground: ConsoleGround): Promise<void> {
  await visit(page, "#/tables/orders?slot=21", "Slots");
  await waitForCharts(page, CHART_SAMPLES);
  await shoot(page, "one-table");
  await shootDialog(page, "Set quota", "one-quota");
  await visit(page, "#/events", "Time line");
  await shoot(page, "one-events");
  await visit(page, "#/tables", "Tables");
  await shoot(page, "one-tables");
  await visit(page, "#/", "Nodes");
  await shoot(page, "one-overview");
  await shootDialog(page, "Drain shop-nodes-1", "one-drain");
  ground.kill("manager-0");
  await page.getByText("No managers").waitFor();
  await shoot(page, "one-no-managers", false);
  await ground.console.stop();
  await page.getByText("The console is disconnected").waitFor();
  await shoot(page, "one-disconnected", false);
}

async function tourMany(page: Page, ground: ConsoleGround): Promise<void> {
  await ground.cluster.pika("backup", "create", "before-sale");
  await ground.connect("orders").call("ACL", "SETUSER", "orders_reports", "on", ">example", "+@read", "~order:*");
  await ground.connect("media").set("video", randomBytes(24 * 2 ** 20));
  await visit(page, "#/tables/orders", "Slots");
  await waitForCharts(page, CHART_SAMPLES);
  await shoot(page, "many-table");
  await cardOf(page, "Hottest keys")
    .getByRole("button", { name: /Show slot/ })
    .first()
    .click();
  await page.getByRole("button", { name: "Load", exact: true }).click();
  await shoot(page, "many-table-zoomed");
  await visit(page, "#/nodes/shop-nodes-1", "Resources");
  await shoot(page, "many-node");
  await visit(page, "#/tables/carts", "Slots");
  await shoot(page, "many-table-archived");
  await visit(page, "#/tables?sort=ops", "Tables");
  await shoot(page, "many-tables");
  await visit(page, "#/?sort=ops", "Nodes");
  await shoot(page, "many-overview");
  await shootDialog(page, "Back up", "many-back-up");
  for (const node of [0, 1, 2])
    if ((await ground.cluster.pika("move", "media/0", "--to", `shop-nodes-${node}`)).code === 0) break;
  await cardOf(page, "Moves").waitFor();
  await shoot(page, "many-moves");
  ground.kill("node-2");
  await nodeRowOf(page, "shop-nodes-2", /Down/).waitFor();
  await shoot(page, "many-failure");
  await visit(page, "#/nodes/shop-nodes-2", "Resources");
  await shoot(page, "many-node-failure");
  await visit(page, "#/tables/orders", "Slots");
  await shoot(page, "many-table-failure");
  ground.revive();
  await visit(page, "#/events", "Time line");
  await page.getByText("Failover", { exact: true }).first().waitFor();
  await shoot(page, "many-events");
}

const TOURS: Readonly<Record<string, { layout: Layout; tour: typeof tourOne }>> = {
  one: { layout: { nodes: 3, tables: { orders: {} } }, tour: tourOne },
  many: {
    layout: {
      nodes: 3,
      open: ["sessions"],
      archived: ["carts", "inventory", "sessions"],
      spec: { placement: { bandwidthMiBps: 1, rebalance: "Manual" } },
      // Create the table with 16,384 slots last, because creating a table processes the slots of all earlier tables.
      tables: { ...Object.fromEntries(TENANTS), ...Object.fromEntries(Object.entries(NAMED).toReversed()) },
    },
    tour: tourMany,
  },
};

mkdirSync(OUT, { recursive: true });
await using browser = await launchBrowser();
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(TOURS)) {
  const { layout, tour } = TOURS[name] ?? {};
  if (!layout || !tour) throw new Error(`there is no cluster ${name}: choose from ${Object.keys(TOURS).join(", ")}`);
  const ground = await ConsoleGround.start(layout);
  const ending = new AbortController();
  try {
    await fillOrders(ground.connect("orders"));
    void sendTraffic(ground, Object.keys(layout.tables).toReversed().slice(0, 12), ending.signal);
    const [page, stranger] = [await browser.newPage(), await browser.newPage()];
    page.setDefaultTimeout(120_000);
    const link = await ground.nextLink();
    await page.goto(link);
    await cardOf(page, "Nodes").waitFor();
    await stranger.goto(link);
    await stranger.getByText("This link has expired").waitFor();
    await shoot(stranger, "expired-link", false);
    await stranger.close();
    await tour(page, ground);
    await page.close();
  } finally {
    ending.abort();
    await ground.stop();
  }
}
