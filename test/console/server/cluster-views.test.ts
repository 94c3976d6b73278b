/** Tests the console's views and actions, with a real manager and fake nodes that only send heartbeats. */

import { afterEach, expect, test, vi } from "vitest";
import type { EventsView, Manifest, NodePageView, Overview, TableView } from "../../../console/api/views.ts";
import type { ClusterSpec, NodeLoad } from "../../../node/meta/api/manager-api.ts";
import { makeFinding } from "../../../operator/diagnosis/finding.ts";
import { Playground, putTableRequest, SECRET, waitForLeader } from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";
import { ConsoleClient, ON_KUBERNETES, REMOTE, type ServeOptions, serveConsole } from "./served-console.ts";

const PASSWORD_HASH = "ab".repeat(32);
const MANUAL = { rebalance: "Manual", maxConcurrentMoves: 2, bandwidthMiBps: 50 } as const;

const playground = new Playground();
afterEach(() => playground.stop());

async function start(options: ServeOptions = {}, spec: Partial<ClusterSpec> = {}) {
  const store = await playground.embedded();
  const { manager } = await playground.manager(store);
  await waitForLeader([manager]);
  const managers = playground.client([manager]);
  const loads = new Map<string, Partial<NodeLoad>>();
  const join = (name: string, zone = "") =>
    playground.node([manager.url], { name, zone, holdsCopies: () => true, load: () => loads.get(name) ?? {} });
  const cluster = { nodes: 3, adminPasswordHashes: [PASSWORD_HASH], placement: MANUAL, ...spec };
  await managers.putCluster({ owner: "test", generation: 1, spec: cluster });
  const nodes = [await join("n0"), await join("n1"), await join("n2")];
  await managers.putTable("orders", putTableRequest({ slots: 16, replicas: 2, passwordHashes: [PASSWORD_HASH] }));
  await waitFor(async () => {
    const { isReady, moves } = await managers.status();
    return isReady && moves !== undefined;
  });
  const served = await serveConsole(managers, options);
  playground.defer(served.stop);
  return { ...served, manager, store, managers, nodes, loads, join };
}

test("the console's views describe a healthy cluster, and contain no secret", async () => {
  const { client } = await start();
  const overview = await client.ask<Overview>("/api/overview");
  expect(overview).toMatchObject({
    health: { level: "ok", sentence: "The cluster is healthy: 3 nodes ready, and 1 table in service." },
    outage: null,
    problems: [],
    managers: [{ isLeader: true }],
    nodes: ["n0", "n1", "n2"].map((name) => ({ name, condition: "ready" })),
    tables: [{ name: "orders", state: "ready", slots: 16, replicas: 2 }],
  });
  const table = await client.until<TableView>(({ slots }) => slots, "/api/tables/orders");
  expect(table.slots?.state).toEqual(Array(16).fill("ok"));
  const ledBy = (name: string) => table.slots?.leader.filter((index) => table.slots?.nodes[index] === name).length;
  expect(overview.nodes.map(({ name }) => ledBy(name))).toEqual(overview.nodes.map(({ leads }) => leads));
  const events = await client.until<EventsView>((view) => Boolean(view.events?.length), "/api/events");
  expect(events.events?.map(({ kind }) => kind)).toContain("node");
  const all = JSON.stringify([overview, table, events, await client.preview({ kind: "drain", node: "n0" })]);
  for (const secret of [PASSWORD_HASH, SECRET, "secretIds", "hashSeed"]) expect(all).not.toContain(secret);
});

test("a table's share of the command thread comes from its busiest node, and is partial or unknown if nodes report none", async () => {
  const { client, managers, loads } = await start();
  const { id } = await managers.table("orders");
  const report = (name: string, ...percents: number[]) =>
    loads.set(name, { thread: { busyPercent: 90, tables: percents.map((percent) => [id, percent]) } });
  const expectShare = (share: object | undefined) =>
    expect.poll(async () => (await managers.table("orders")).thread, { timeout: 10_000 }).toEqual(share);
  report("n0");
  await waitFor(async () => (await managers.node("n0")).load?.thread !== undefined);
  await expectShare(undefined);

  report("n0", 25);
  report("n1", 50);
  await expectShare({ percent: 50, node: "n1", isPartial: true });
  const view = await client.until<TableView>(
    ({ threadShares }) => threadShares[1]?.share === 0.25,
    "/api/tables/orders",
  );
  expect(view.threadShares).toEqual([
    { name: "n1", share: 0.5 },
    { name: "n0", share: 0.25 },
    { name: "n2", share: null },
  ]);
  await client.until<Overview>(({ tables }) => tables[0]?.threadShare === 0.5, "/api/overview");
  expect(await client.ask("/api/nodes/n1")).toMatchObject({ threadShares: [{ name: "orders", share: 0.5 }] });
  expect(await client.ask("/api/nodes/n2")).toMatchObject({ threadShares: null });

  for (const name of ["n0", "n1", "n2"]) report(name);
  await expectShare({ percent: 0 });
});

test("a node's view has its slots, memory, events and findings, until it is retired", async () => {
  const { client, managers, loads, join } = await start();
  loads.set("n1", { memory: { usedBytes: 300, limitBytes: 1000 } });
  const view = await client.until<NodePageView>(({ node }) => node?.memoryLimitBytes, "/api/nodes/n1");
  const { leads, replicas } = await managers.node("n1");
  expect(view).toMatchObject({
    node: { memoryBytes: 300, memoryLimitBytes: 1000 },
    health: { level: "ok" },
    holdings: [{ table: "orders", leads, follows: replicas - leads, unreplicated: 0 }],
    events: [{ kind: "node", node: "n1" }],
  });

  loads.set("n1", { disk: { state: "Full", sizeBytes: 100, availableBytes: 0 } });
  await client.until<NodePageView>(({ health }) => health.level === "error", "/api/nodes/n1");
  expect(await client.ask("/api/nodes/n0")).toMatchObject({ problems: [], node: { memoryLimitBytes: null } });
  loads.clear();

  await expect(client.ask("/api/nodes/n3")).rejects.toThrow(/^404.*has no node n3/);
  await expect(client.ask("/api/nodes/a%20b")).rejects.toThrow(/^404.*its name must be letters/);
  const extra = await join("n3");
  await client.until<NodePageView>(({ node }) => node, "/api/nodes/n3");
  await extra.agent.stop();
  await waitFor(async () => managers.retire("n3", { expectedEpoch: (await managers.status()).epoch, isForced: true }));
  const retired = await client.until<NodePageView>(({ node }) => node === null, "/api/nodes/n3");
  expect(retired).toMatchObject({ history: null, health: { sentence: expect.stringContaining("n3 was retired") } });
  expect(retired.events).not.toEqual([]);
});

test("all browser tabs share one poll of the managers, which starts only when a tab requests data", async () => {
  const { client, managers } = await start();
  const asked = [vi.spyOn(managers, "tables"), vi.spyOn(managers, "live")];
  await client.call("/");
  for (const spy of asked) expect(spy).not.toHaveBeenCalled();
  // Delay the managers' reply until all ten tabs have sent their requests.
  const { promise: gate, resolve: open } = Promise.withResolvers<void>();
  const tables = await playground.client([{ url: (await managers.status()).leader.url }]).tables();
  vi.spyOn(managers, "tables").mockImplementation(() => gate.then(() => tables));
  const views = await Promise.all(Array.from({ length: 10 }, () => client.ask<Overview>("/api/overview")));
  expect(managers.tables).toHaveBeenCalledTimes(1);
  expect(views.map(({ outage }) => outage?.reason)).toEqual(Array(10).fill("The managers have not answered yet."));
  open();
  await client.until(({ outage }) => outage === null);
});

test("the overview attributes a wrong clock to its node, and a slot whose time is ahead to its table", async () => {
  const { client, loads } = await start({ target: ON_KUBERNETES });
  const slotsAhead = [{ table: "orders", count: 1, slots: [3], aheadMs: 60_000 }];
  loads.set("n1", { clock: { offsetMs: -7000, machines: 3, isWrong: true }, slotsAhead });
  const { problems } = await client.until((overview) => overview.problems.length > 1);
  expect(problems.toSorted((a, b) => a.title.localeCompare(b.title))).toMatchObject([
    { tables: ["orders"], remedy: expect.stringContaining("slot orders/3") },
    { title: "The clock is wrong on n1", nodes: ["n1"], remedy: expect.stringContaining("7 s behind") },
  ]);
});

test("the overview names the largest table on a full disk, and the slots that a down node leads", async () => {
  const { client, managers, loads, nodes } = await start({ target: ON_KUBERNETES });
  const { id } = await managers.table("orders");
  await managers.putTable("carts", putTableRequest({ slots: 4, replicas: 2 }));
  await client.until(({ health, tables }) => health.level === "ok" && tables.length === 2);
  loads.set("n1", { disk: { state: "Full", sizeBytes: 100, availableBytes: 0 }, tables: [[id, 5, 9000]] });
  const full = await client.until(({ health }) => health.level === "error");
  expect(full.health.sentence).toBe("The disk is full on n1.");
  expect(full.problems).toMatchObject([{ nodes: ["n1"], remedy: expect.stringMatching(/orders, with 8\.8 KiB/) }]);
  loads.clear();
  await nodes[2]?.agent.stop();
  const down = await client.until(({ problems }) => problems.some(({ title }) => title === "n2 is down"));
  expect(down.problems.find(({ title }) => title === "n2 is down")?.remedy).toContain("`kubectl pika logs -n shop`");
  expect(down.nodes[2]).toMatchObject({ condition: "down", memoryBytes: null });
  const table = await client.until<TableView>(({ slots }) => slots?.state.includes("degraded"), "/api/tables/orders");
  expect(table.problems.map(({ title }) => title)).toContain("n2 is down");
  const { blockers, confirmation } = await client.preview({ kind: "handOver", node: "n2" });
  expect([blockers, confirmation]).toEqual([[expect.stringContaining("`kubectl pika failover n2 -n shop`")], null]);
});

test("every view reports an outage while the managers are down", async () => {
  const { client, manager, store, managers } = await start();
  await client.until(({ outage }) => outage === null);
  const { url } = manager;
  await manager.stop();
  const view = await client.until(({ outage }) => outage);
  expect(view).toMatchObject({ health: { level: "unknown" }, tables: [{ name: "orders" }] });
  expect(view.outage).toMatchObject({ reason: expect.stringContaining(url), lastAnswerMs: expect.any(Number) });
  for (const path of ["/api/events", "/api/tables/orders"])
    expect((await client.ask<EventsView>(path)).outage).not.toBeNull();
  await expect(client.preview({ kind: "rebalance" })).rejects.toThrow(/^503/);
  const crashes = makeFinding("ProcessRestarted", { title: "manager-0 keeps crashing", text: "" });
  const late = await serveConsole(managers, { listFindings: async () => [crashes] });
  playground.defer(late.stop);
  expect(await late.client.ask("/api/events")).toMatchObject({ events: null });
  expect(await late.client.ask("/api/overview")).toMatchObject({
    nodes: [],
    outage: { lastAnswerMs: null },
    problems: [{ title: crashes.title }],
  });
  expect((await late.client.call("/api/tables/orders")).status).toBe(503);
  await playground.manager(store, { port: Number(new URL(url).port) });
  await client.until(({ outage, health }) => outage === null && health.level === "ok");
});

test("a wrong cluster secret is shown as an outage, and does not end the browser's session", async () => {
  const { manager } = await start();
  const { client, stop } = await serveConsole(playground.client([manager], { secret: "an old secret" }));
  playground.defer(stop);
  expect((await client.ask<Overview>("/api/overview")).outage?.remedy).toContain("secret");
  await expect(client.preview({ kind: "rebalance" })).rejects.toThrow(/^409.*Refused/);
});

test("a drain starts only when the session that previewed it confirms it, and the confirmation works only once", async () => {
  const { client, managers, newToken, printed } = await start();
  const action = { kind: "drain", node: "n0" } as const;
  const preview = await client.preview(action);
  expect(preview).toMatchObject({
    command: "pika drain n0",
    blockers: [],
    manifest: { yaml: expect.stringContaining("replicas: 2") },
  });
  expect(preview.steps.join("\n")).toMatch(/^n0 → n\d: \d+ replicas of orders[\s\S]*n0 goes from \d+ to 0 replicas/);
  const other = new ConsoleClient(client.port);
  await other.logIn(await newToken());
  await expect(other.confirm(await client.preview(action))).rejects.toThrow("PreviewExpired");
  expect((await managers.node("n0")).state).toBe("active");

  expect(await client.confirm(preview)).toEqual({ message: "n0 is draining." });
  expect(printed()).toContain("n0 is draining.");
  await expect(client.confirm(preview)).rejects.toThrow("PreviewExpired");
  const moving = await client.until(({ moves }) => moves?.moves.some(({ stage }) => stage === "copying"));
  expect(moving.problems).toContainEqual(expect.objectContaining({ action: { kind: "undoDrain", node: "n0" } }));
  await client.until<TableView>(({ slots }) => slots?.state.includes("moving"), "/api/tables/orders");

  // Draining a second node would leave too few nodes for a table with two replicas.
  const hopeless = await client.preview({ kind: "drain", node: "n1" });
  expect([...hopeless.blockers, ...hopeless.warnings].join()).toContain("add nodes");
  await client.confirm(await client.preview({ kind: "undoDrain", node: "n0" }));
  expect((await managers.node("n0")).state).toBe("active");
});

test("a confirmation fails with PreviewOutdated if the action's effects have changed since the preview", async () => {
  const { client, managers, join } = await start();
  const drain = await client.preview({ kind: "drain", node: "n0" });
  await join("n3");
  await waitFor(async () => (await client.preview({ kind: "drain", node: "n0" })).steps.join().includes("→ n3"));
  await expect(client.confirm(drain)).rejects.toThrow("PreviewOutdated");
  expect((await managers.node("n0")).state).toBe("active");

  const handOver = await client.preview({ kind: "handOver", node: "n1" });
  await managers.handOver("n1", { isRelieved: true });
  await expect(client.confirm(handOver)).rejects.toThrow("PreviewOutdated");
});

test("confirming a rebalance starts the previewed moves, and cancelMoves stops them", async () => {
  const { client, managers, join } = await start();
  for (const kind of ["rebalance", "cancelMoves"] as const)
    expect(await client.preview({ kind })).toMatchObject({ confirmation: null, blockers: [expect.any(String)] });
  await join("n3");
  await client.until(({ problems }) => problems.some(({ action }) => action?.kind === "rebalance"));
  const preview = await waitFor(async () => {
    const offered = await client.preview({ kind: "rebalance" });
    return offered.confirmation === null ? undefined : offered;
  });
  expect(preview.steps.at(-1)).toMatch(/^n3 goes from 0 to 8 replicas/);
  expect((await client.confirm(preview)).message).toBe("The rebalance has started, with 8 moves.");
  await waitFor(async () => (await managers.status()).moves?.running);
  expect((await client.confirm(await client.preview({ kind: "cancelMoves" }))).message).toBe("8 moves cancelled.");
  await client.until(({ problems }) => problems.some(({ title }) => title === "Moves are cancelled"));
});

test("the backup action requests a backup, shows the equivalent PikaBackup, and refuses a name that is taken", async () => {
  const { client, managers, printed } = await start({ target: ON_KUBERNETES }, { backup: {} });
  await client.until(({ backup }) => backup);
  const action = { kind: "backUp", name: "before-upgrade", tables: ["orders"] } as const;
  expect((await client.preview(action)).blockers).toEqual([expect.stringContaining("orders has no base copy yet")]);
  const status = await managers.status();
  vi.spyOn(managers, "status").mockResolvedValue({
    ...status,
    backup: status.backup && { ...status.backup, health: "healthy" },
  });
  const preview = await client.preview(action);
  expect(preview.command).toBe("kubectl pika backup create before-upgrade --table orders -n shop");
  expect(preview.manifest?.yaml).toContain("kind: PikaBackup");
  // The manager cannot record the moment, so the request is withdrawn. It would otherwise get a later moment.
  await expect(client.confirm(preview)).rejects.toThrow(/cannot be recorded.*the request is withdrawn/);
  expect(printed()).toContain("An action has failed: the moment of backup before-upgrade cannot be recorded");
  expect((await managers.backups()).backups).toEqual([]);

  const create = managers.createBackup.bind(managers);
  vi.spyOn(managers, "createBackup").mockImplementation(async (request) => ({
    ...(await create(request)),
    recordedMs: 1,
  }));
  await client.confirm(await client.preview(action));
  expect((await managers.backups()).backups).toMatchObject([{ name: "before-upgrade", tables: ["orders"] }]);
  expect((await client.ask<Overview>("/api/overview")).backup?.named).toMatchObject([{ state: "pending" }]);
  expect((await client.preview(action)).blockers).toEqual([expect.stringContaining("exists already")]);
  expect((await client.preview({ ...action, name: "b", tables: ["x"] })).blockers).toEqual([
    expect.stringContaining("x"),
  ]);
});

test("a backup is blocked while a slot has no leader, and a bad name gets a plain message", async () => {
  const { client, nodes } = await start({}, { backup: {} });
  await expect(client.preview({ kind: "backUp", name: "" })).rejects.toThrow("name: must not be empty");
  await expect(client.preview({ kind: "backUp", name: "a".repeat(201) })).rejects.toThrow("at most 200 characters");
  await Promise.all(nodes.map(({ agent }) => agent.stop()));
  await expect
    .poll(() => client.preview({ kind: "backUp", name: "b" }), { timeout: 15_000 })
    .toMatchObject({
      confirmation: null,
      blockers: expect.arrayContaining([expect.stringContaining("no leader serves 16 slots of orders")]),
    });
});

test("with --manager, the page and the YAML take the cluster's name from its nodes", async () => {
  const { client, join } = await start({ target: REMOTE });
  await join("shop-nodes-1f2e3-0");
  await client.until(({ cluster }) => cluster.name === "shop");
  expect((await client.ask<Manifest>("/api/manifest", { kind: "nodes", count: 5 })).yaml).toContain("name: shop\n");
  expect((await client.preview({ kind: "drain", node: "n0" })).manifest?.yaml).toContain("name: shop\n");
});

test("a read-only console previews actions and generates YAML, but refuses every confirmation", async () => {
  const findResource = async (table: string) => ({ name: `${table}-v2`, namespace: "team" });
  const { client } = await start({ isReadOnly: true, target: { ...ON_KUBERNETES, findResource } });
  const preview = await client.preview({ kind: "drain", node: "n0" });
  expect(preview).toMatchObject({ blockers: [], confirmation: null, command: "kubectl pika drain n0 -n shop" });
  await expect(client.confirm({ ...preview, confirmation: "any" })).rejects.toThrow(/^403.*ReadOnly/);
  const { yaml } = await client.ask<Manifest>("/api/manifest", { kind: "replicas", table: "orders", replicas: 3 });
  expect(yaml).toContain("name: orders-v2\n  namespace: team\nspec:\n  replicas: 3\n");
  await expect(client.preview({ kind: "drain", node: "n9" })).rejects.toThrow(/^404.*there is no node n9/);
});
