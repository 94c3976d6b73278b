/** The console in a real browser, against one real local cluster. The tests share the page, and run in their order. */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Browser, Locator, Page, Route } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { LACKS_BROWSER, launchBrowser } from "../console/browser.ts";
import { ConsoleGround, cardOf, nodeRowOf } from "../console/console-ground.ts";
import { canRun } from "../support/not-run.ts";
import { waitFor } from "../support/wait-for.ts";

const TAG = `<img src=x onerror="document.title='run'">`;
const RANGE_TABLE = { distribution: "Range", splitKeys: [TAG, "user:\u202e"] };
const MAX_TABS = 40;

describe.runIf(canRun("browser tests of the console", LACKS_BROWSER))("the console", () => {
  let ground: ConsoleGround;
  let browser: Browser;
  let page: Page;
  let link: string;
  let origin: string;
  /** The faults seen on the shared page: errors, Content Security Policy violations, and requests to other origins. */
  const faults: string[] = [];

  beforeAll(async () => {
    const tables = { default: { slots: 256 }, media: { slots: 1, replicas: 1 }, users: RANGE_TABLE };
    const spec = { placement: { bandwidthMiBps: 1, rebalance: "Manual" } };
    await Promise.all([
      ConsoleGround.start({ nodes: 3, spec, tables, open: ["default"] }).then((started) => (ground = started)),
      launchBrowser().then((launched) => (browser = launched)),
    ]);
    link = await ground.nextLink();
    origin = new URL(link).origin;
    const context = await browser.newContext({ permissions: ["clipboard-read", "clipboard-write"] });
    await context.addInitScript(
      `addEventListener("securitypolicyviolation", (event) => console.error(event.violatedDirective))`,
    );
    page = await context.newPage();
    page.on("console", (message) => ["error", "warning"].includes(message.type()) && faults.push(message.text()));
    page.on("pageerror", (error) => faults.push(`${error.stack}`));
    page.on("request", (request) => new URL(request.url()).origin !== origin && faults.push(request.url()));
    await page.goto(link);
    await cardOf(page, "Nodes").getByText("3 of 3 ready").waitFor();
  });

  afterEach(() => expect(faults.splice(0)).toEqual([]));

  afterAll(() => Promise.all([browser?.close(), ground?.stop()]));

  const visit = (fragment: string) => page.goto(`${origin}/#/${fragment}`);
  const isFocused = async (target: Locator) => (await target.and(page.locator(":focus-visible")).count()) === 1;
  const evictedNodes = async () => {
    const nodes = await ground.cluster.askManagers((client) => client.nodes());
    return nodes.filter(({ isRelieved }) => isRelieved).map(({ name }) => name);
  };

  async function tabTo(target: Locator): Promise<void> {
    await target.waitFor();
    for (let tabs = 0; tabs < MAX_TABS && !(await isFocused(target)); tabs++) await page.keyboard.press("Tab");
    expect(await isFocused(target)).toBe(true);
  }

  test("accepts a login link only once, and keeps the session across a reload", async () => {
    expect(page.url()).toBe(`${origin}/#/`);
    await using stranger = await browser.newPage();
    await stranger.goto(link);
    await stranger.getByRole("heading", { name: "This link has expired" }).waitFor();
    expect(await stranger.locator("body").textContent()).not.toContain("shop");
    expect(await stranger.evaluate(`fetch("/api/overview").then((reply) => reply.status)`)).toBe(401);
    await stranger.goto(await ground.nextLink());
    await cardOf(stranger, "Nodes").waitFor();

    const response = await page.reload();
    await cardOf(page, "Nodes").waitFor();
    const policy = response?.headers()["content-security-policy"];
    expect(policy).toContain("default-src 'none'");
    expect(policy).not.toContain("unsafe");
  });

  test("refuses requests from a page of another origin in the same browser", async () => {
    await using server = createServer((_, response) =>
      response.setHeader("Content-Type", "text/html").end("<p>Another site"),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    const token = new URL(await ground.nextLink()).hash.replace("#token=", "");
    await using other = await page.context().newPage();
    const submit = async (path: string, method: string) => {
      await other.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
      const exchange = {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ token }),
      };
      const fetched = `fetch("${origin}/api/session", ${JSON.stringify(exchange)}).then(() => "read", () => "refused")`;
      expect(await other.evaluate(fetched)).toBe("refused");
      // Submit a form too, to see the server's actual response. The browser hides that response from a cross-origin script.
      const answered = other.waitForResponse(
        (response) => response.url().startsWith(origin + path) && response.request().isNavigationRequest(),
      );
      const form = JSON.stringify({ action: origin + path, method });
      await other.evaluate(
        `document.body.appendChild(Object.assign(document.createElement("form"), ${form})).submit()`,
      );
      const response = await answered;
      return [response.status(), (await response.json()).code];
    };
    expect(await submit("/api/overview", "GET")).toEqual([403, "Forbidden"]);
    expect(await submit("/api/actions/confirm", "POST")).toEqual([403, "Forbidden"]);
    // The refused requests did not use up the token, so it still works from the console's own origin.
    const own = await page.request.post(`${origin}/api/session`, { data: { token } });
    expect(own.status()).toBe(200);
    server.closeAllConnections();
  });

  test("shows keys and arguments as text, and escapes binary ones", async () => {
    const redis = ground.connect("default");
    const binary = Buffer.from("bin:\0\xff", "latin1");
    await redis.set(TAG, "v".repeat(200_000));
    await redis.config("SET", "slowlog-log-slower-than", "0");
    await redis.exists(TAG);
    await redis.config("SET", "slowlog-log-slower-than", "-1");
    await visit("tables/default");
    const shows = async (card: string, text: string) =>
      (await cardOf(page, card).locator("code").allTextContents()).some((shown) => shown.includes(text));
    await waitFor(async () => {
      await Promise.all(Array.from({ length: 400 }, (_, index) => redis.strlen(index % 2 ? TAG : binary)));
      return (await shows("Hottest keys", TAG)) && (await shows("Hottest keys", "bin:\\x00\\xff"));
    });
    await waitFor(async () => (await shows("Largest keys", TAG)) && (await shows("Slow commands", TAG)));
    expect(await page.locator("main img").count()).toBe(0);
    expect(await page.title()).toBe("default · shop · Pika");
  });

  test("shows the details of a slot chosen by mouse or keyboard, and keeps the choice in the URL", async () => {
    const map = page.getByRole("slider");
    const heading = (name: string) =>
      cardOf(page, "Slot details").getByRole("heading", { name, exact: true }).waitFor();
    await map.hover({ position: { x: 2, y: 40 } });
    await heading("Slots 0–1");
    await map.press("End");
    await heading("Slots 254–255");
    await map.press("Enter");
    await map.press("ArrowLeft");
    await heading("Slot 254");
    await page.waitForURL(/slot=254/);
    await page.reload();
    await heading("Slot 254");
    const ranges = await ground.connect("default").cluster("SLOTS");
    const port = ranges.find(([first, last]) => first <= 254 * 64 && 254 * 64 <= last)?.[2]?.[1];
    const leader = [0, 1, 2].find((node) => ground.cluster.clientPort(node) === port);
    expect(await map.getAttribute("aria-valuetext")).toContain(`Leader shop-nodes-${leader}`);
  });

  test("links a node's name to a page with its memory limit, engine and slots", async () => {
    await cardOf(page, "Slots").getByRole("link", { name: "shop-nodes-1" }).first().click();
    await cardOf(page, "Resources")
      .getByText(/ of [\d.]+ [MG]iB \(/)
      .first()
      .waitFor();
    expect(page.url()).toBe(`${origin}/#/nodes/shop-nodes-1`);
    await expect.poll(() => cardOf(page, "Resources").textContent()).not.toMatch(/not reported/i);
    await expect.poll(() => cardOf(page, "Details").textContent()).toMatch(/Engine(Rocks|Level)DBZoneb/);
    await cardOf(page, "Slots").getByRole("link", { name: "default" }).waitFor();
  });

  test("shows a table's clients, its hit rate, and its users without their passwords", async () => {
    const redis = ground.connect("media");
    await redis.call("ACL", "SETUSER", "media_worker", "on", ">s3cret", "+get", "~<b>jobs</b>:*");
    await redis.set("present", "v");
    const replied = page.waitForResponse(/api\/tables\/media/);
    await visit("tables/media");
    expect(await (await replied).text()).not.toMatch(/s3cret|[0-9a-f]{64}/);
    await cardOf(page, "Users").getByText("~<b>jobs</b>:*").waitFor();
    expect(await page.locator("main").textContent()).not.toContain("no password");
    const reading = (card: string) => cardOf(page, card).locator(".readings").textContent();
    await waitFor(async () => {
      await redis.mget("present", "present", "present", "absent");
      return (await reading("Hit rate"))?.startsWith("75%") && (await reading("Clients")) === "1connected";
    });
  });

  test("lists a table's ranges as text, and proposes split keys as YAML", async () => {
    await ground.connect("users").mset(Array.from({ length: 200 }, (_, index) => [`user:${100 + index}`, "v"]).flat());
    await visit("tables/users");
    const card = cardOf(page, "Ranges");
    await card.getByText("Ordered index ready").waitFor();
    await card.getByRole("cell", { name: "200", exact: true }).waitFor();
    const escaped = "user:\\xe2\\x80\\xae";
    expect(await card.locator("code").allTextContents()).toEqual([TAG, TAG, escaped, escaped]);
    expect(await page.locator("main img").count()).toBe(0);

    await card.getByRole("button", { name: "Propose split keys" }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Ranges").fill("2");
    // On a slow machine, the leader may not return its sample of keys in time, so sample again if needed.
    await waitFor(async () => {
      await dialog.getByText("Sampling the keys").waitFor({ state: "detached" });
      if ((await dialog.locator("pre").allTextContents()).join().endsWith('splitKeys:\n    - "user:2"\n')) return true;
      await dialog.getByRole("button", { name: "Sample again" }).click();
      return false;
    });
    await page.keyboard.press("Escape");
    await dialog.waitFor({ state: "detached" });
  });

  test("sorts and filters the tables, switches the theme, and fits a narrow window", async () => {
    const names = () => cardOf(page, "Tables").getByRole("rowheader").getByRole("link").allTextContents();
    await visit("?sort=-name");
    await expect.poll(names).toEqual(["users", "media", "default"]);
    await page.getByRole("button", { name: "Slots × replicas" }).click();
    await expect.poll(names).toEqual(["default", "users", "media"]);
    await page.getByRole("searchbox").fill("no password");
    await expect.poll(names).toEqual(["default"]);
    await page.getByRole("searchbox").fill("MED");
    await expect.poll(names).toEqual(["media"]);

    const background = () => page.evaluate("getComputedStyle(document.body).backgroundColor");
    const light = await background();
    await page.emulateMedia({ colorScheme: "dark" });
    await expect.poll(background).not.toBe(light);
    await page.getByRole("button", { name: "Light theme" }).click();
    await expect.poll(background).toBe(light);
    await page.setViewportSize({ width: 800, height: 800 });
    await expect.poll(() => page.evaluate("document.documentElement.scrollWidth")).toBe(800);
  });

  test("shows the manifest change for scaling as YAML that can be copied", async () => {
    await page.getByRole("button", { name: "Scale" }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Nodes").fill("5");
    await dialog.getByText("replicas: 5").waitFor();
    await dialog.getByRole("button", { name: "Copy YAML" }).click();
    await dialog.getByText("Copied").waitFor();
    expect(await page.evaluate("navigator.clipboard.readText()")).toContain("replicas: 5");
    await page.keyboard.press("Escape");
    await dialog.waitFor({ state: "detached" });
  });

  test("lets an action be run by keyboard alone, and requires an explicit confirmation", async () => {
    const dialog = page.getByRole("dialog");
    const opener = cardOf(page, "Nodes").getByRole("button", { name: "Hand over shop-nodes-0" });
    const confirm = dialog.getByRole("button", { name: "Hand over", disabled: false });
    await tabTo(opener);
    await page.keyboard.press("Enter");
    await confirm.waitFor();
    expect(await dialog.textContent()).toContain("pika handover shop-nodes-0");
    // A second Enter must not confirm.
    await page.keyboard.press("Enter");
    await dialog.waitFor({ state: "detached" });
    await expect.poll(() => isFocused(opener)).toBe(true);
    expect(await evictedNodes()).toEqual([]);

    await page.keyboard.press("Enter");
    await tabTo(confirm);
    await page.keyboard.press("Enter");
    await waitFor(() => isFocused(dialog.getByRole("button", { name: "Done" })));
    await page.keyboard.press("Enter");
    expect(await evictedNodes()).toEqual(["shop-nodes-0"]);
    // The node keeps the only replica of `media`, if it has that.
    await nodeRowOf(page, "shop-nodes-0", /leaders evicted|not safe to stop/).waitFor();
  });

  test("reports an action that fails after its dialog was closed, and warns of a node that keeps slots", async () => {
    await visit("");
    const dialog = page.getByRole("dialog");
    const handOver = (node: string, isRelieved: boolean) =>
      ground.cluster.askManagers((client) => client.handOver(node, { isRelieved }));
    await cardOf(page, "Nodes").getByRole("button", { name: "Hand over shop-nodes-1" }).click();
    const held = Promise.withResolvers<Route>();
    await page.route("**/api/actions/confirm", held.resolve, { times: 1 });
    await dialog.getByRole("button", { name: "Hand over", disabled: false }).click();
    const confirmation = await held.promise;
    // A browser does this at the second Escape.
    await page.evaluate(`document.querySelector("dialog").close()`);
    await dialog.waitFor({ state: "detached" });
    for (const node of ["shop-nodes-1", "shop-nodes-2"]) await handOver(node, true);
    await confirmation.continue();
    const failure = page.getByRole("alert").filter({ hasText: "so nothing was done" });
    await failure.waitFor();
    await cardOf(page, "Health")
      .getByRole("listitem")
      .getByText(/: shop-nodes-2 is not safe to stop$/)
      .waitFor();
    await failure.getByRole("button", { name: "Dismiss" }).click();
    await failure.waitFor({ state: "detached" });
    for (const node of ["shop-nodes-1", "shop-nodes-2"]) await handOver(node, false);
    await waitFor(async () => (await ground.cluster.askManagers((client) => client.node("shop-nodes-2"))).leads > 1);
    expect(faults.splice(0)).toEqual([expect.stringContaining("409")]);
  });

  test("warns of a node's lost writes as `pika status` does, until their files are deleted", async () => {
    const folder = join(ground.cluster.dataOf("node-1"), "lost-writes");
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "default-3-7-120.log"), "");
    const problem = cardOf(page, "Health").getByRole("listitem").filter({ hasText: "lost in a failover" });
    const command = await problem.locator("code").textContent();
    expect(command).toBe(`pika lost-writes ${folder}`);
    expect((await ground.cluster.pika("status")).stdout).toContain(`\`${command}\``);
    rmSync(join(folder, "default-3-7-120.log"));
    await problem.waitFor({ state: "detached" });
  });

  test("shows a move's progress", async () => {
    const redis = ground.connect("media");
    // At this bandwidth the copy takes 40 s.
    await Promise.all(Array.from({ length: 400 }, (_, index) => redis.set(`clip:${index}`, randomBytes(100_000))));
    await visit("tables/media");
    const port = (await redis.cluster("SLOTS"))[0]?.[2]?.[1];
    const target = port === ground.cluster.clientPort(1) ? "shop-nodes-2" : "shop-nodes-1";
    expect(await ground.cluster.pika("move", "media/0", "--to", target)).toMatchObject({ code: 0 });
    const bar = page.getByRole("progressbar", { name: "Move of media/0" });
    const passes = (least: number) =>
      waitFor(async () => {
        const percent = Number(await bar.getAttribute("value"));
        return percent > least && percent < 100 ? percent : undefined;
      });
    await passes(await passes(0));
    expect(await cardOf(page, "Moves").textContent()).toContain(target);

    await page.getByRole("button", { name: "Cancel moves" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Cancel moves" }).click();
    await page.getByRole("button", { name: "Done" }).click();
    await bar.waitFor({ state: "detached" });
  });

  test("shows a killed node, with a remedy, and its failover on the time line", async () => {
    await visit("");
    await nodeRowOf(page, "shop-nodes-2", /Ready/).waitFor();
    ground.kill("node-2");
    await nodeRowOf(page, "shop-nodes-2", /Down/).waitFor();
    const problem = cardOf(page, "Health")
      .getByRole("listitem")
      .filter({ has: page.getByText(/: shop-nodes-2 is down$/) });
    await expect.poll(() => problem.textContent()).toContain("pika logs");

    await visit("events?kind=failover&table=default&level=problems");
    const events = cardOf(page, "Time line").getByRole("listitem");
    await events.filter({ hasText: "shop-nodes-2" }).first().waitFor();
    expect(await events.filter({ hasNotText: "Failover" }).count()).toBe(0);

    await visit("events");
    const lane = (name: string) => page.locator(".strip-lane").filter({ hasText: name }).locator(".number");
    await expect.poll(() => lane("Hand-overs").textContent()).toMatch(/^[1-9]/);
    expect(await lane("Failovers").textContent()).toBe("1");
    await events.filter({ hasText: /1 move started, 1 rolled back: slot media\/0 from \S+ to shop-nodes-/ }).waitFor();
    const logs = await ground.cluster.pika("logs", "shop-nodes-2");
    expect(logs).toMatchObject({ code: 0, stdout: expect.stringContaining(" node-2 ") });
  });

  test("shows an alert when its server stops, and keeps the last data on screen", async () => {
    await ground.console.stop();
    await page.getByRole("alert").getByText("The console is disconnected").waitFor();
    expect(await cardOf(page, "Time line").textContent()).toContain("shop-nodes-2");
    await page.close();
    expect(faults.splice(0).filter((text) => !text.includes("net::ERR_"))).toEqual([]);
  });
});
