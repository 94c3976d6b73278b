/** The console's page in a real browser at several widths, with sample views in place of a cluster. */

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { extname } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { buildPage } from "../../console/server/page-build.ts";
import { LACKS_BROWSER, launchBrowser } from "../console/browser.ts";
import { cardOf } from "../console/console-ground.ts";
import { findLayoutFaults, RECORD_CANVAS_TEXT } from "../console/layout/layout-faults.ts";
import { LONG_NODE, LONG_TABLE, RULES, SAMPLE_REPLIES } from "../console/layout/sample-views.ts";
import { canRun } from "../support/not-run.ts";

/** Window widths in pixels: a phone, the minimum width of each wider layout, and a laptop. */
const WIDTHS = [390, 700, 880, 1000, 1280];
/** A text that appears in the table list but not on a table's own page. Waiting for it proves that the list has loaded. */
const IN_TABLE_LIST = "Slots × replicas";
const TYPES: Readonly<Record<string, string>> = {
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};

describe.runIf(canRun("layout tests of the console", LACKS_BROWSER))("the console's layout", () => {
  let server: Server;
  let browser: Browser;
  let page: Page;
  let origin: string;

  beforeAll(async () => {
    const files = await buildPage();
    server = createServer(({ url = "/" }, response) => {
      const file = files.get(url.slice(1) || "index.html");
      const refusal = { code: "NotFound", error: `There is no ${url}.` };
      if (file !== undefined) response.setHeader("Content-Type", TYPES[extname(url)] ?? "text/html").end(file);
      else response.writeHead(url in SAMPLE_REPLIES ? 200 : 404).end(JSON.stringify(SAMPLE_REPLIES[url] ?? refusal));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    browser = await launchBrowser();
    page = await browser.newPage({ reducedMotion: "reduce" });
    await page.addInitScript(RECORD_CANVAS_TEXT);
    await page.goto(`${origin}/#token=any`);
    await cardOf(page, "Nodes").waitFor();
  });

  afterAll(async () => {
    await browser?.close();
    server?.close();
  });

  async function visit(fragment: string, text: string): Promise<void> {
    await page.goto(`${origin}/#/${fragment}`);
    await page.getByText(text).first().waitFor();
  }

  async function findFaults(): Promise<string[]> {
    const faults: string[] = [];
    for (const width of WIDTHS) {
      await page.setViewportSize({ width, height: 800 });
      faults.push(...(await findLayoutFaults(page)).map((fault) => `${width} px: ${fault}`));
    }
    return faults;
  }

  test.each([
    ["the overview", "", "Zone and machine"],
    ["a table", `tables/${LONG_TABLE}?slot=998&zoom=9`, "Slot 998"],
    ["the list of tables", "tables", IN_TABLE_LIST],
    ["a node", `nodes/${LONG_NODE}`, "Resources"],
    ["a retired node", "nodes/retired", "Show all nodes"],
    ["an unknown node", `nodes/x${LONG_NODE}`, "Go to the overview"],
    ["the time line", "events", "Time line"],
  ])("%s fits the window, and no labels overlap", async (_, fragment, text) => {
    await visit(fragment, text);
    expect(await findFaults()).toEqual([]);
  });

  test.each([
    ["Cancel drain", ""],
    ["Back up", ""],
    ["Set quota", `tables/${LONG_TABLE}`],
    ["Propose split keys", `tables/${LONG_TABLE}`],
  ])("the dialog %j fits the window, and no labels overlap", async (button, fragment) => {
    await visit(fragment, button);
    await page.getByRole("button", { name: button }).first().click();
    await page.getByRole("button", { name: "Copy YAML" }).waitFor();
    const faults = await findFaults();
    await page.keyboard.press("Escape");
    expect(faults).toEqual([]);
  });

  test("a table at its quota has a red bar, unless it is a cache", async () => {
    const countRed = (card: string, text = "") =>
      cardOf(page, card).locator("tr, .limit").filter({ hasText: text }).locator(".bar.level-error").count();
    await visit("tables", IN_TABLE_LIST);
    expect([await countRed("Tables", LONG_TABLE), await countRed("Tables", "cache")]).toEqual([1, 0]);
    await visit("tables/cache", "Table cache is healthy");
    expect(await countRed("Quota")).toBe(0);
    await visit(`tables/${LONG_TABLE}`, "so its users restrict nobody");
    expect([await countRed("Quota", "Size"), await countRed("Quota", "Commands")]).toEqual([1, 0]);
  });

  test("a table without a password is flagged, and ACL rules are rendered as plain text", async () => {
    await visit("tables?q=no+password", IN_TABLE_LIST);
    const rows = cardOf(page, "Tables").getByRole("rowheader");
    expect(await rows.allTextContents()).toEqual([expect.stringContaining(`${LONG_TABLE}no password`)]);
    await visit(`tables/${LONG_TABLE}`, "so its users restrict nobody");
    expect(await cardOf(page, "Health").textContent()).toContain("no password");
    expect(await cardOf(page, "Users").getByRole("cell").locator("code").allTextContents()).toEqual([RULES]);
    await visit("tables/cache", "Table cache is healthy");
    expect(await cardOf(page, "Health").textContent()).not.toContain("no password");
  });

  test("a metric that a node has not reported is shown as 'Not reported', not as 0", async () => {
    await visit("tables/cache", "Table cache is healthy");
    for (const card of ["Clients", "Hit rate"])
      expect(await cardOf(page, card).textContent()).toContain("Not reported");
    expect(await cardOf(page, "Quota").textContent()).toContain("CommandsNot reported");
    await visit("nodes/shop-nodes-1", "Resources");
    expect(await cardOf(page, "Resources").textContent()).toMatch(/888 MiB, limit not reported.*minuteNot reported/);
  });

  test("every card that names a node links to its page", async () => {
    const link = `a[href="#/nodes/${LONG_NODE}"]`;
    for (const [fragment, cards] of [
      ["", ["Health", "Nodes", "Moves"]],
      [`tables/${LONG_TABLE}?slot=998&zoom=9`, ["Slots", "Slot details", "Ranges", "Slow commands"]],
      ["events", ["Time line"]],
    ] as const) {
      await page.goto(`${origin}/#/${fragment}`);
      for (const card of cards) await cardOf(page, card).locator(link).first().waitFor();
    }
    await page.locator(link).first().click();
    await cardOf(page, "Details").getByText("Blocked for 4 s by ZUNIONSTORE").waitFor();
    expect(await page.getByRole("heading", { level: 1 }).textContent()).toBe(`Nodes ${LONG_NODE}`);
  });
});
