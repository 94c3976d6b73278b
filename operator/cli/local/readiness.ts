/** Asks a local node directly why it is not ready. The managers cannot know that before the node has registered. */

import { decodeJson } from "../../../node/base/decode.ts";
import { hostPort } from "../../../node/base/network/host-port.ts";
import type { HttpClient } from "../../../node/base/network/http-client.ts";
import { pulseSchema } from "../../../node/meta/api/leadership-api.ts";

const TIMEOUT_MS = 2000;

/**
 * Queries the node's /readyz endpoint. Returns undefined if the node is ready, and otherwise the reason, such as "waiting for its
 * start". Never rejects.
 */
export async function askReadiness(http: HttpClient, host: string, port: number): Promise<string | undefined> {
  try {
    const url = `http://${hostPort(host, port)}/readyz`;
    const { status, body } = await http.send({ method: "GET", url, timeoutMs: TIMEOUT_MS });
    return status === 200 ? undefined : body.toString("utf8").trim();
  } catch {
    return "waiting for its process";
  }
}

/** Whether the node reports that it converts its database from LevelDB. Never rejects. */
export async function askConverting(http: HttpClient, host: string, port: number): Promise<boolean> {
  const url = `http://${hostPort(host, port)}/pulse`;
  const reply = await http.send({ method: "GET", url, timeoutMs: TIMEOUT_MS }).catch(() => undefined);
  const pulse = decodeJson(pulseSchema, reply?.body.toString("utf8") ?? "");
  return pulse.ok && pulse.value.isConverting === true;
}
