/** Tests access to a real API server through an HTTP CONNECT proxy, as configured by a kubeconfig's `proxy-url`. */

import { createServer, type IncomingMessage } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { ApiMetrics } from "../../../operator/kube/api-metrics.ts";
import type { KubeObject } from "../../../operator/kube/core/api-object.ts";
import { HttpsTransport } from "../../../operator/kube/https-transport.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { KubeconfigCredentials } from "../../../operator/kube/kubeconfig-credentials.ts";
import { seededRandom } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";
import { type ApiClient, connectApi } from "../control-plane/api-client.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "../control-plane/shared-control-plane.ts";
import { CONFIG_MAPS, configMap, RuntimeGround } from "./operator-runtimes.ts";

type Answer = "tunnel" | "refuse" | "mute";

describe.runIf(hasControlPlane())("through a proxy", () => {
  const asked: string[] = [];
  const sockets = new Set<Socket>();
  let answer: Answer;
  let cluster: SharedCluster;
  let api: ApiClient;
  let namespace: string;
  const proxy = createServer().on("connect", (request: IncomingMessage, client: Socket) => {
    asked.push(`${request.url} ${request.headers["proxy-authorization"]}`);
    sockets.add(client);
    client.on("error", () => {});
    if (answer === "mute") return;
    if (answer === "refuse") {
      client.end("HTTP/1.1 403 Forbidden\r\n\r\n");
      return;
    }
    const [host = "", port = ""] = (request.url ?? "").split(":");
    const upstream = connect(Number(port), host, () => client.write("HTTP/1.1 200 OK\r\n\r\n"));
    sockets.add(upstream);
    upstream.on("error", () => client.destroy());
    upstream.pipe(client).pipe(upstream);
  });

  /** Returns the administrator's credentials, set up to connect through the proxy. */
  const credentials = async () => {
    const endpoint = await new KubeconfigCredentials({ file: cluster.kubeconfig, context: "" }).current();
    const own = { ...endpoint, proxy: `http://me:secret@127.0.0.1:${(proxy.address() as AddressInfo).port}` };
    return { current: async () => own, refuse: () => {} };
  };
  const open = async () => {
    const deps = { clock: new SystemClock(), random: seededRandom(), metrics: new ApiMetrics(new Metrics()) };
    const options = { maxConnections: 2, userAgent: "pika-test" };
    const transport = new HttpsTransport(options, { ...deps, credentials: await credentials() });
    return { client: new KubeClient(transport), transport };
  };

  beforeAll(async () => {
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    cluster = await shareControlPlane();
    api = connectApi(cluster.kubeconfig);
    namespace = await new RuntimeGround(await credentials()).namespace(api.client);
  }, 60_000);
  beforeEach(() => {
    answer = "tunnel";
    asked.length = 0;
  });
  afterAll(async () => {
    for (const socket of sockets) socket.destroy();
    api?.close();
    cluster?.release();
    await new Promise((resolve) => proxy.close(resolve));
  });

  test("a cache syncs and receives updates over reused connections", async () => {
    await api.client.create(CONFIG_MAPS, configMap(namespace, "before"));
    const ground = new RuntimeGround(await credentials());
    const { runtime } = ground.runtime(namespace);
    const store = runtime.cache({ resource: CONFIG_MAPS, namespace, labelSelector: "pika.io/test=yes" });
    await runtime.start();
    try {
      await store.synced;
      expect([...store.keys()]).toEqual([`${namespace}/before`]);
      for (let i = 0; i < 10; i++) await runtime.client.get(CONFIG_MAPS, { namespace, name: "before" });
      await api.client.create(CONFIG_MAPS, configMap(namespace, "after"));
      await waitFor(() => store.count === 2);
      await waitFor(() => runtime.isLeading);
    } finally {
      await ground.stop();
    }
    const server = new URL((await (await credentials()).current()).url).host;
    expect(new Set(asked)).toEqual(new Set([`${server} Basic ${Buffer.from("me:secret").toString("base64")}`]));
    expect(asked.length).toBeLessThan(8);
  });

  test.each<Answer>(["refuse", "mute"])(
    "a request fails with ApiUnreachable within its timeout if the proxy blocks it (%s)",
    async (how) => {
      answer = how;
      const { client, transport } = await open();
      try {
        const asking = client.create<KubeObject>(CONFIG_MAPS, configMap(namespace, "never"), { timeoutMs: 300 });
        await expect(asking).rejects.toMatchObject({ code: "ApiUnreachable" });
      } finally {
        transport.close();
      }
    },
  );
});
