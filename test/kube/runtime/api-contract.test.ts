/** Runs the contract suites of the fake API server and the fake object source against a real API server. */

import { afterAll, beforeAll, describe } from "vitest";
import { ApiObjectSource } from "../../../operator/kube/api-object-source.ts";
import { KubeconfigCredentials } from "../../../operator/kube/kubeconfig-credentials.ts";
import { testKubeApi } from "../../contract/kube-api.contract.ts";
import { testObjectSource } from "../../contract/object-source.contract.ts";
import { type ApiClient, connectApi } from "../control-plane/api-client.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "../control-plane/shared-control-plane.ts";
import { CONFIG_MAPS, configMap, RuntimeGround } from "./operator-runtimes.ts";

describe.runIf(hasControlPlane())("the API server", () => {
  let cluster: SharedCluster;
  let api: ApiClient;
  let ground: RuntimeGround;
  beforeAll(async () => {
    cluster = await shareControlPlane();
    api = connectApi(cluster.kubeconfig);
    ground = new RuntimeGround(new KubeconfigCredentials({ file: cluster.kubeconfig, context: "" }));
  }, 60_000);
  afterAll(() => {
    api?.close();
    cluster?.release();
  });

  testKubeApi("write contract", async () => ({
    client: api.client,
    namespace: await ground.namespace(api.client),
  }));

  testObjectSource("list and watch contract", async () => {
    const namespace = await ground.namespace(api.client);
    // Select by label, because Kubernetes adds the ConfigMap kube-root-ca.crt to every namespace.
    const labelSelector = "pika.io/test=yes";
    const source = new ApiObjectSource({ resource: CONFIG_MAPS, namespace, labelSelector }, api.client);
    return {
      source,
      canStream: !process.env.KUBECONFIG,
      put: async (name) => {
        const object = configMap(namespace, name, { at: String(Math.random()) });
        await api.client.apply(CONFIG_MAPS, object, { fieldManager: "test", isForced: true });
      },
      remove: async (name) => {
        const object = await api.client.get(CONFIG_MAPS, { namespace, name });
        await api.client.delete(CONFIG_MAPS, { namespace, name }, { uid: object?.metadata.uid ?? "" });
      },
    };
  });
});
