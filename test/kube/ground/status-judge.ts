/**
 * Checks that every status that an operator writes to a PikaCluster, PikaTable or PikaBackup follows the conventions of kstatus:
 * - The status has `observedGeneration`, and so do its Ready, Reconciling and Stalled conditions.
 * - If Ready is True, neither Reconciling nor Stalled is present. Otherwise, exactly one of them is.
 * - The first status of an object, identified by its UID, does not have Ready=True.
 *
 * Violations are only recorded. The writes still reach the API server.
 */

import { statusOf } from "../../../operator/kube/api-error.ts";
import type { ApiReply, ApiRequest, Transport } from "../../../operator/kube/transport.ts";

const STATUS_PATH = /\/(pikaclusters|pikatables|pikabackups)\/[^/?]+\/status(\?|$)/;
const READ_BY_OTHERS: readonly string[] = ["Ready", "Reconciling", "Stalled"];

interface Written {
  readonly metadata?: { readonly name?: string; readonly uid?: string };
  readonly status?: {
    readonly observedGeneration?: number;
    readonly conditions?: readonly {
      readonly type: string;
      readonly status: string;
      readonly reason?: string;
      readonly observedGeneration?: number;
    }[];
  };
}

/**
 * Returns the kstatus conventions that a status violates.
 * @param isFirst whether this is the first status written to the object.
 */
export function findStatusFaults(status: Written["status"], isFirst: boolean): readonly string[] {
  const conditions = (status?.conditions ?? []).filter(({ type }) => READ_BY_OTHERS.includes(type));
  const find = (type: string) => conditions.find((condition) => condition.type === type);
  const [ready, reconciling, stalled] = READ_BY_OTHERS.map(find);
  const abnormal = [reconciling, stalled].filter((condition) => condition !== undefined);
  const faults: string[] = [];
  const blame = (isSo: boolean, what: string) => isSo && faults.push(what);
  blame(status?.observedGeneration === undefined, "it has no observedGeneration");
  blame(ready === undefined, "Ready is missing");
  for (const { type, observedGeneration } of conditions)
    blame(observedGeneration === undefined, `${type} has no observedGeneration`);
  for (const { type, status: word } of abnormal) blame(word !== "True", `${type} is there and ${word}`);
  blame(abnormal.length === 2, "Reconciling and Stalled are both there");
  blame(ready?.status === "True" && abnormal.length > 0, `Ready is True beside ${abnormal[0]?.type}`);
  blame(ready?.status !== "True" && abnormal.length === 0, `Ready is ${ready?.status}, and nothing says what comes`);
  // A first status has Ready=False with Stalled if the spec alone rules out success.
  // Otherwise it has Ready=Unknown with Reconciling.
  const isBegun = stalled ? ready?.status === "False" : ready?.status === "Unknown" && reconciling !== undefined;
  blame(isFirst && !isBegun, `the first status has Ready=${ready?.status} (${ready?.reason})`);
  return faults;
}

export class StatusJudge {
  readonly #reported = new Set<string>();
  readonly #faults: string[] = [];
  #count = 0;

  /** The number of statuses checked so far. */
  get count(): number {
    return this.#count;
  }

  /** Returns the violations that were found since the last call. */
  takeFaults(): readonly string[] {
    return this.#faults.splice(0);
  }

  wrap(transport: Transport): Transport {
    return {
      send: (request) => this.#send(transport, request),
      open: (request) => transport.open(request),
      close: () => transport.close(),
    };
  }

  async #send(transport: Transport, request: ApiRequest): Promise<ApiReply> {
    const isStatus = ["PATCH", "PUT"].includes(request.method) && STATUS_PATH.test(request.path);
    if (!isStatus) return transport.send(request);
    const { metadata, status } = JSON.parse(request.body ?? "{}") as Written;
    const uid = metadata?.uid;
    const [path] = request.path.split("?");
    this.#count++;
    const faults = findStatusFaults(status, uid !== undefined && !this.#reported.has(uid));
    if (uid === undefined) this.#faults.push(`${path}: the write names no UID`);
    this.#faults.push(...faults.map((fault) => `${path}: ${fault}: ${JSON.stringify(status?.conditions)}`));
    try {
      const reply = await transport.send(request);
      if (uid !== undefined) this.#reported.add(uid);
      return reply;
    } catch (error) {
      // A write that got no HTTP response may still have been applied.
      if (uid !== undefined && statusOf(error) === undefined) this.#reported.add(uid);
      throw error;
    }
  }
}
